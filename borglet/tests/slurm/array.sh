#!/bin/bash
#SBATCH --array=1-7:3%2 --output=task-%3a
source ../helpers.bash

variables
# This fails if two tasks have one id.
mkdir "scratch-$SLURM_JOB_ID"
mkdir -p "array-$SLURM_ARRAY_JOB_ID"
ls -d array-* | wc -l
exit $((SLURM_ARRAY_TASK_ID % 5))
