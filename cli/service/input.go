package service

import (
	"io"
	"os"

	"github.com/shoal-cluster/shoal/cli/command"
)

// warnOfUnreadInput warns if a file or a pipe had input for a command that got none. It reads nothing, because the
// input may belong to a loop of the calling script.
func warnOfUnreadInput(cli *command.CLI) {
	if f, ok := cli.In.(*os.File); ok && hasUnreadData(f) {
		cli.Warnf("standard input has data that the command did not get: add -i to pass it on, or </dev/null to hide this warning")
	}
}

func hasUnreadData(f *os.File) bool {
	info, err := f.Stat()
	switch {
	case err != nil:
		return false
	case info.Mode().IsRegular():
		offset, err := f.Seek(0, io.SeekCurrent)
		return err == nil && offset < info.Size()
	}
	return info.Mode()&os.ModeNamedPipe != 0 && bytesInPipe(f, info) > 0
}
