//go:build !linux

package dns01

import (
	"io/fs"
	"os/exec"
)

// Managers run only on Linux, so no program is run on other systems.

func cancelWithChildren(*exec.Cmd) {}

func othersCanWrite(fs.FileInfo) bool { return true }
