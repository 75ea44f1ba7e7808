#!/bin/bash
#SBATCH --input=../helpers.bash --export=ALL,COLOUR=red
source ../helpers.bash

wc -l
echo "$COLOUR $MODE $# $1"
test "$PWD" = "$SLURM_SUBMIT_DIR" && basename "$0"
echo "$ENVIRONMENT"
