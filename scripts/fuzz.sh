#!/usr/bin/env bash
# Fuzzes the readers in fuzz/fuzz_targets, each beginning with valid files of its format. `make fuzz` runs this.
#
# usage: scripts/fuzz.sh SECONDS [TARGET...]   each target for so long; without names, all of them
#
# An input fails if it causes a panic, or takes more than 10 seconds or 2 GiB. Logs and inputs stay in out/fuzz, and
# the next run goes on from them.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
if [[ ! ${1:-} =~ ^[1-9][0-9]*$ ]]; then
    echo "usage: $0 SECONDS [TARGET...]" >&2
    exit 2
fi
if ! cargo fuzz --version >/dev/null 2>&1; then
    echo "fuzz: cargo-fuzz is missing: \`cargo install cargo-fuzz --locked\`" >&2
    exit 1
fi
seconds=$1
targets=("${@:2}")
((${#targets[@]} > 0)) || mapfile -t targets < <(cargo fuzz list)

# Prints an input of the target `traces`: the format's number $1, and the first lines of each file.
trace() {
    printf '%b' "\\0$(printf %o "$1")"
    for file in "${@:2}"; do
        zcat -f "$file" | sed -n 1,12p
        printf '\0'
    done | head -c -1
}

# Puts the first inputs of the target $1 into the folder $2. `messages` and `frames` find their own.
begin() {
    local t0=traces/data/google-2011-t0 hours=traces/data/google-2011-4h small=cases/released/bf1e54f/inputs
    case $1 in
    job_files) cp --backup=numbered examples/*.yaml examples/*/jobs.yaml "$2" ;;
    manifests) cp examples/manifests/*.yaml examples/manifests/live/* "$2" ;;
    kube_config) cp examples/kube-scheduler/* "$2" ;;
    cell_files)
        printf '\0' | cat - examples/cell-file/small.cell >"$2/file"
        printf '\1' >"$2/state"
        ;;
    traces)
        trace 0 $t0/cell_t0_{machines,tasks}.csv.gz >"$2/google-2011-t0"
        trace 1 $hours/{machine,task}_events/part-0.csv.gz >"$2/google-2011"
        trace 2 $small/{nodes,pods}.csv >"$2/openb"
        trace 3 <(printf '; MaxNodes: 4\n; MaxProcs: 8\n1 0 5 60 2 -1 -1 2 90 -1 1 1 1 1 1 -1 -1 -1\n') >"$2/swf"
        trace 4 <(echo 0,5,add,,64,0.5,0.5) <(echo 10,70,1,1,2,Terminated,50,0.01) >"$2/alibaba-2017"
        trace 5 $small/running/cell.yaml >"$2/cell"
        table() { printf '%s\n' "$@"; }
        local machines=examples/table/machines.csv jobs=examples/table/jobs.csv
        trace 6 $machines $jobs >"$2/jobs"
        trace 7 <(table 'NODELIST|PARTITION|CPUS|MEMORY|GRES' 'n|a*|8|900|gpu:2') \
            <(table 'JobID|Submit|Start|End|NCPUS|ReqMem|AllocTRES' '1|5|6|9|2|1Gc|gres/gpu=1') >"$2/sacct"
        trace 8 <(table ,num a,2) <(table vc,gpu_num,submit_time,duration a,12,5,60) >"$2/helios"
        trace 9 <(table 'vc,node num' a,2) <(table timestamp,duration,num_gpus,cluster '2017-10-09 07:01:55,6,1,a') >"$2/philly"
        trace 10 <(echo '{"nb_res":2,"jobs":[{"id":1,"subtime":0,"res":2,"profile":"p"}],"profiles":{"p":{"delay":5}}}') >"$2/batsim"
        trace 11 $machines <(echo a,b,c,0,300,9,3,5,Unkown,1,1.75) >"$2/azure-2017"
        trace 12 $machines <(table vmid,cpu,memory,time,type 1,4,16,0,0 1,4,16,9,1) >"$2/huawei"
        trace 13 <(echo m_1,0,2,1,96,100,USING) <(table {M1,R2_1},2,j_1,1,Terminated,5,9,50,0.2) >"$2/alibaba-2018"
        trace 14 $machines <(table instance_sn,app_name,cpu_request,creation_time,scheduled_time,deletion_time i,a,2,,,9) >"$2/dlrm"
        trace 15 <(table id,submission_time,duration,cpu_count,cpu_capacity 1,0,9000,1,2000) \
            <(table id,duration,cpu_usage 1,9000,500) >"$2/opendc"
        trace 16 <(echo '{"machine_id":"1","type":"1","capacity":{"cpus":1,"memory":1}}') \
            <(table '{"collection_id":"1"}' '{"time":"700000000","type":"3","collection_id":"1"}') >"$2/google-2019"
        trace 17 $jobs >"$2/window"
        trace 18 $jobs >"$2/recognised"
        trace 7 <(table 'NodeName=n CPUTot=8' ' Gres=gpu:t4:2 RealMemory=900 Partitions=a') \
            <(table 'JobID|#Submit|#Start|#End|#ReqTRES' '1|#5|#6|#9|#gres/gpu:t4=1') >"$2/scontrol"
        trace 7 <(table 'NODELIST|CPUS|GRES' 'n[1-2]|8|gpu:a:2,gpu:b:18' 'm|4|gpu:a:1') \
            <(table 'JobID|Submit|Elapsed|ReqTRES' {1,2+0}'|5|6|cpu=8,gres/gpu:a=1' {2+1,3}'|5|6|cpu=19,node=3' '4|5|6|gres/gpu=1') \
            >"$2/mixed-nodes"
        trace 7 <(table 'NODELIST NODES CPUS' 'n[1-2] 2 8' 'm 1 4') \
            <(echo '{"jobs":[{"job_id":1,"time":{"submission":5,"start":6,"end":9},"tres":{"allocated":[{"type":"node","count":3}]}}]}') \
            >"$2/sacct-json"
        trace 21 <(echo '01/01/2024 01:00:00;E;1;account="a b" ctime=5 start=5 end=900 resources_used.walltime=00:01:00') >"$2/pbs"
        trace 26 <(table 'API Name,vCPUs,Memory,On Demand,Region' ,,GiB,, {a,Total}',2 vCPUs,4,1.5 EUR daily,x') $jobs >"$2/prices"
        trace 27 <(table time,zone,lbs/MWh '"Mar 3, 2025 9:00 AM",'{a,b},900 Average,,900) >"$2/series"
        trace 27 <(table time,Small,price 0,1,0.5 60,0,0.7) >"$2/spot"
        trace 27 <(table id,time,cpu,ram,kind,type,speed 'a,0,1,2Gi,k,t,5 it/s') >"$2/usage-and-speeds"
        trace 29 <(table vmTypeId,machineId,core,memory,ssd 1,1,0.5,0.25,0.1) \
            <(table vmId,tenantId,vmTypeId,priority,starttime,endtime 1,1,1,0,-1.5,2 2,1,1,1,0.5,) >"$2/azure-2020"
        trace 30 <(echo j,i,u,Terminated,5.0,9.0) <(table j,{ps,worker},2.0,Terminated,6.0,9.0,600.0,2.0,50.0,T4) >"$2/alibaba-2020"
        ;;
    esac
}

status=0
for target in "${targets[@]}"; do
    # These readers have no unsafe code. A sanitizer would slow them down, and needs a nightly compiler.
    cargo fuzz build --sanitizer none "$target"
    folder=out/fuzz/$target
    if [[ ! -d $folder/inputs ]]; then
        mkdir -p "$folder/inputs"
        begin "$target" "$folder/inputs"
    fi
    if cargo fuzz run --sanitizer none "$target" "$folder/inputs" -- -max_total_time="$seconds" -timeout=10 \
        -rss_limit_mb=2048 -artifact_prefix="$folder/" >"$folder/log" 2>&1; then
        echo "$target: $(tail -n 1 "$folder/log")"
    else
        echo "$target: an input fails; $folder/log names it" >&2
        status=1
    fi
done
exit $status
