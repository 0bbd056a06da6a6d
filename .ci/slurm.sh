#!/usr/bin/env bash
# Runs the scripts of `squall job slurm` on a Slurm cluster of two nodes. Part of `.ci/long jobs`; squall must be in PATH.
# shellcheck source=.ci/namespaces.sh
source "$(dirname "$0")/namespaces.sh"

export SLURM_CONF=$work/slurm.conf
cat >"$SLURM_CONF" <<END
ClusterName=squall
SlurmctldHost=localhost(127.0.0.1)
SlurmUser=root
AuthInfo=socket=/run/munge.socket
StateSaveLocation=$work/state
SlurmdSpoolDir=$work/spool-%n
SlurmdPidFile=/run/slurmd-%n.pid
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
MailProg=/bin/true
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU_Memory
SchedulerParameters=sched_interval=1,batch_sched_delay=0
SlurmdParameters=config_overrides
NodeName=a NodeHostname=localhost NodeAddr=127.0.0.1 Port=17001 CPUs=1 RealMemory=4096
NodeName=b NodeHostname=localhost NodeAddr=127.0.0.1 Port=17002 CPUs=1 RealMemory=4096
PartitionName=all Nodes=a,b Default=YES State=UP
END
(umask 077 && head -c 128 /dev/urandom >/run/munge.key)
start_service munged munged --foreground --force --key-file /run/munge.key --socket /run/munge.socket \
    --pid-file /run/munge.pid --seed-file /run/munge.seed
wait_until test -S /run/munge.socket
start_service slurmctld slurmctld -D
for node in a b; do
    start_service "slurmd-$node" slurmd -D -N $node
done

# Succeeds if a command prints the given text.
prints() {
    [ "$("${@:2}")" = "$1" ]
}
wait_until prints 2 sinfo --noheader --states idle --format %D

# Runs soak.sh in the background. Sets `script` to its process id, and `array` to the job id of its shards.
submit() {
    rm -f submit.log
    timeout 900 sh soak.sh 2>submit.log &
    script=$!
    wait_until grep -q '^submitted' submit.log
    array=$(squeue --noheader --format %F --sort i | sed -n 1p)
}

# Waits for soak.sh, and checks its exit code.
expect_exit() {
    local status=0
    wait "$script" || status=$?
    cat submit.log
    [ $status = "$1" ]
}

# Prints what a soak has found: the outcome of each seed, and the totals. Causes are left out, because each process
# confirms the cause of its own first failure of a kind, and assumes it for the rest.
outcome() {
    jq --slurp --compact-output 'sort_by(.seed)[] | {seed, verdict, digest, violations}' "$1/seeds.jsonl"
    jq '{verdict, seeds, verdicts, operations, faults}' "$1/summary.json"
}

enter_project
results=$'-results 100% \\ $HOME \'"\r\n'
soak=("$cluster" --jobs 1 --clients 4 --duration 2s --shrink 0s)
failing=("${soak[@]}" --seeds 0..8 --nemesis "crash,slow,lose-unsynced")

echo "a requeued shard resumes, and the merged result equals that of one machine"
squall job slurm --shards 2 -- "${failing[@]}" --results="$results" >soak.sh
shellcheck --severity warning soak.sh
submit
has_seed() {
    grep -q . "./$results"/*/shards/1/soak-*/seeds.jsonl
}
wait_until has_seed
scontrol requeue "${array}_1"
wait_until prints PENDING squeue --noheader --jobs "${array}_1" --format %T
# Slurm would delay the restart by two minutes. It revokes the job's credentials up to the current second.
sleep 2
scontrol update "JobId=${array}_1" StartTime=now
expect_exit 1
grep -zE 'resuming the soak in .*: [1-3] seeds are finished' "slurm-${array}_1.out" >/dev/null
for node in a b; do
    grep -q 'Launching batch job' "$work/slurmd-$node.log"
done
squall soak "${failing[@]}" --results alone --quiet 2>alone.log || [ $? = 1 ]
outcome alone/latest >alone.json
outcome "./$results"/*/merged >merged.json
diff alone.json merged.json

echo "a cancelled shard fails a job whose other seeds are valid"
squall job slurm --shards 2 -- "${soak[@]}" --seeds 0..2 --nemesis none >soak.sh
scontrol update PartitionName=all State=DOWN
submit
scancel "${array}_1"
scontrol update PartitionName=all State=UP
expect_exit 3
jq --exit-status '.verdicts.valid == 1 and .seeds == 1' results/*/merged/summary.json
