#!/bin/bash
#SBATCH --nodes=1 --ntasks=2 --cpus-per-task=2 --mem-per-cpu=100M --job-name="my run" --open-mode=append
source ../helpers.bash

variables
echo "$SLURM_CPUS_PER_TASK"
srun bash -c 'variables > rank-$SLURM_PROCID'
