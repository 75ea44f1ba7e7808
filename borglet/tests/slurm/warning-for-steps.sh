#!/bin/bash
#SBATCH --nodes=2 --time=10 --signal=USR2@540
source ../helpers.bash

trap 'echo "the script got the signal"' USR2
srun bash -c 'trainer USR2 $SLURM_PROCID'; echo "step: $?"
