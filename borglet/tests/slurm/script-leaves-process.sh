#!/bin/bash
source ../helpers.bash

sleep 600 &
echo left
exit 7
