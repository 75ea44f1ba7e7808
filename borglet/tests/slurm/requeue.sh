#!/bin/bash
#SBATCH --nodes=2 --requeue
source ../helpers.bash

echo "run ${SLURM_RESTART_COUNT-first}" | tee -a runs
if [ -z "$SLURM_RESTART_COUNT" ]; then
    echo "$SLURM_JOB_ID" > id.log
    scontrol requeue "$SLURM_JOB_ID"
    exec sleep 600
fi
test "$(cat id.log)" = "$SLURM_JOB_ID" && srun printenv SLURM_RESTART_COUNT
