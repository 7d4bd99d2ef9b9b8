//go:build !linux

package content

func measureDisk(string) (size, free uint64, ok bool) { return 0, 0, false }
