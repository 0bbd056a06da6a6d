module example.com/store

go 1.18

require squall/porcupine v0.0.0

replace squall/porcupine => ../../bindings/go
