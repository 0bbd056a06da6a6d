module squall/porcupine

go 1.18
