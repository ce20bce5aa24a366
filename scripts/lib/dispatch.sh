# shellcheck shell=bash
# Sourced by the entry points that have subcommands. Each executable in an entry point's folder is a subcommand, and
# the first sentence on its second line is its summary.

# Prints the comment that follows a script's interpreter line.
print_header() {
  sed -n '1d; /^#/!q; /^# shellcheck/d; s/^# \?//p' "$1"
}

list_subcommands() {
  local part
  echo "Subcommands:"
  for part in "$1"/*; do
    [[ -f $part && -x $part ]] || continue
    printf '  %-14s %s\n' "${part##*/}" "$(sed -nE '2{s/^# |"""//g; s/\. .*/./; p; q}' "$part")"
  done
}

# The help of a shell script is its header, so that --help never starts any work. Python scripts print their own.
run_subcommand() {
  if [[ ${2:-} =~ ^(-h|--help)$ && $(head -n 1 "$1") == *bash ]]; then
    print_header "$1"
    exit 0
  fi
  exec "$@"
}

# dispatch FOLDER SUBCOMMAND [ARGUMENT…]
# Replaces this process with scripts/FOLDER/SUBCOMMAND, in the caller's working directory. Exits 64 on a usage error.
dispatch() {
  local folder name=${2:-} problem
  folder=$(cd "$(dirname "$0")/$1" && pwd)
  case "$name" in
    -h|--help)
      print_header "$0"
      echo
      list_subcommands "$folder"
      printf '\nRun scripts/%s SUBCOMMAND --help for details.\n' "${0##*/}"
      exit 0 ;;
    "") problem="a subcommand is required" ;;
    *)
      if [[ $name != */* && -f $folder/$name && -x $folder/$name ]]; then
        run_subcommand "$folder/$name" "${@:3}"
      fi
      problem="unknown subcommand '$name'" ;;
  esac
  echo "${0##*/}: $problem" >&2
  list_subcommands "$folder" >&2
  exit 64
}
