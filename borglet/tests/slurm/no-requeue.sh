#!/bin/bash
#SBATCH --no-requeue
source ../helpers.bash

scontrol requeue "$SLURM_JOB_ID"; echo "refused: $?"
