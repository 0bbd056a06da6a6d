module squall-bench-raft

go 1.19
