#!/bin/bash
#SBATCH --nodes=2
source ../helpers.bash

srun --overlap bash -c 'touch serves-$SLURM_PROCID; await asked' &
await serves-1
srun --overlap -N1 -n1 touch asked
wait $!; echo "server: $?"
srun -w "$(node 1)" bash -c here | sort
