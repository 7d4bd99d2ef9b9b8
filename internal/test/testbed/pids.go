package testbed

// IsShoal reports whether argv belongs to the daemon or to one of its helper processes.
func IsShoal(argv []string) bool {
	return len(argv) > 1 && isShoalProgram(argv) && (argv[1] == "daemon" || argv[1] == "system")
}

// PIDs returns the PIDs of the host's processes whose arguments match the predicate, without the processes in
// containers. The PIDs are those of this machine, for use with /proc.
func (h *Host) PIDs(is func(argv []string) bool) ([]int, error) {
	found, err := h.processes(is)
	defer closeAll(found)
	var pids []int
	for _, p := range found {
		pids = append(pids, p.pid)
	}
	return pids, err
}
