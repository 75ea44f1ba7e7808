# Functions for the scripts in this folder, which tests/it/slurm_oracle.rs runs under Slurm and in a cell.

# Prints the name of the job's node with this index.
node() { scontrol show hostnames "$SLURM_JOB_NODELIST" | sed -n "$(($1 + 1))p"; }

# Prints the index of the node on which it runs.
here() { echo $(($(scontrol show hostnames | grep -nx "$SLURMD_NODENAME" | cut -d: -f1) - 1)); }

# Prints Slurm's variables, except those in the table of docs/reference/slurm-rules.md. Values that depend on the site are masked.
variables() {
    local masked='JOB_?ID|NODELIST|NODENAME|SUBMIT_DIR|SUBMIT_HOST|JOB_UID|JOB_GID|JOB_USER|IPADDR|COMM_HOST'
    env | grep -E '^(SLURM|SRUN)' | grep -Ev "^($DOCUMENTED_VARIABLES)=" | sed -E "s/($masked)=.+/\1=set/" | sort
}

# Submits a script with the options of sbatch in $1.
submit() { if [ -n "$BORG_JOB" ]; then borgcfg submit --sbatch="$1" "$2"; else sbatch $1 "$2"; fi; }

await() { until [ -e "$1" ]; do sleep 0.1; done; }

# A program that takes its time to save a checkpoint when it gets a signal.
trainer() {
    trap 'trap "" "$1"; echo "got $1" >> "trainer-$2"; sleep 1; echo saving; echo saved >> "trainer-$2"; exit 0' "$1"
    touch "ready-$2"
    while :; do sleep 1 & wait; done
}

export -f node here variables await trainer
