#!/bin/bash
# A batch script of Slurm: `borgcfg submit sweep.sh`, from a directory that its tasks may write to.
#SBATCH --job-name=sweep
#SBATCH --array=1-12%4
#SBATCH --cpus-per-task=1
#SBATCH --mem=64M
#SBATCH --time=5
#SBATCH --output=%x-%A_%a.out

echo "point $SLURM_ARRAY_TASK_ID of $SLURM_ARRAY_TASK_COUNT on $SLURMD_NODENAME"
