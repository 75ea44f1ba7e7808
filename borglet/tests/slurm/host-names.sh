#!/bin/bash
source ../helpers.bash

scontrol show hostnames 'gpu[08-10,3],login'
scontrol show hostname "$SLURM_NODELIST" | wc -l
