#!/bin/bash
source ../helpers.bash

variables
echo step
srun bash -c variables
