module squall-bench-store

go 1.19
