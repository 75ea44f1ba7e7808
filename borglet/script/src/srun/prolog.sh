# Usage: sh -c THIS srun PROLOG PROGRAM [ARGUMENT]...
# Runs the program of `srun --task-prolog`, obeys the lines that it prints, and becomes the step's program. Source: srun(1).
srun_lines=$("$1" < /dev/null) || {
    srun_status=$?
    echo "srun: error: --task-prolog has failed" >&2
    exit $srun_status
}
shift
while IFS= read -r srun_line; do
    case $srun_line in
        "export "*=*) export "${srun_line#export }" ;;
        "unset "*) unset "${srun_line#unset }" ;;
        "print "*) printf '%s\n' "${srun_line#print }" ;;
    esac
done << END
$srun_lines
END
exec "$@"
