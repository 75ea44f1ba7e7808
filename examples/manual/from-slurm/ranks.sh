#!/bin/bash
#SBATCH --job-name=ranks
#SBATCH --nodes=2
#SBATCH --mem=64M

echo "the script runs on node $SLURM_NODEID"
srun --quiet sh -c 'echo "rank $SLURM_PROCID runs on node $SLURM_NODEID"' | sort
