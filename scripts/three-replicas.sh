# The place for a cell of three replicas, for scripts to source: a network of their own, the release programs in PATH,
# and a temporary working folder with `cell.toml`. The processes in `pids` are killed at the end.
[[ ${IS_APART:-} ]] || IS_APART=1 exec unshare --net "$0" "$@"
ip link set lo up
PATH=$(realpath "${CARGO_TARGET_DIR:-target}/release"):$PATH
export USER=admin BORGCFG_CELL=127.0.0.1:7101,127.0.0.1:7102,127.0.0.1:7103
work=$(mktemp -d)
cd "$work"
pids=()
trap '{ kill -9 "${pids[@]}"; wait; } 2>/dev/null; rm -rf "$work"' EXIT

printf '%s\n' "data = '$work/cell'" '[cell]' "name = 'three'" "admins = ['admin']" >cell.toml
for id in 1 2 3; do
    printf '%s\n' '[[replica]]' "id = $id" "client = '127.0.0.1:710$id'" "peer = '127.0.0.1:720$id'" >>cell.toml
done
