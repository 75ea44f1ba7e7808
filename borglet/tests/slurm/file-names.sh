#!/bin/bash
#SBATCH --job-name=run --output=%x-%j.log --error=100%%-%a
source ../helpers.bash

test -f "run-$SLURM_JOB_ID.log" && echo found >&2
