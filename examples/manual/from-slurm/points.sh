#!/bin/bash
#SBATCH --job-name=points
#SBATCH --array=1-3
#SBATCH --mem=64M
#SBATCH --time=5
#SBATCH --partition=short
#SBATCH --output=point-%a.out

echo "point $SLURM_ARRAY_TASK_ID of $SLURM_ARRAY_TASK_COUNT"
