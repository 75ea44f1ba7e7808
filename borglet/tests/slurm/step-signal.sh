#!/bin/bash
#SBATCH --nodes=2
source ../helpers.bash

srun bash -c 'trainer USR1 $SLURM_PROCID' &
await ready-0; await ready-1
kill -USR1 $!
wait $!; echo "step: $?"
