module squall-bench-reference

go 1.19
