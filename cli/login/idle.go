package login

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
)

// idleFile exists if this machine was in no cluster when the login was made, and has the time of the login.
const idleFile = "machine-idle"

// SetMachineIdle records whether this machine is in no cluster.
func (l *Login) SetMachineIdle(isIdle bool) error {
	path := filepath.Join(l.Dir, idleFile)
	if isIdle {
		return replaceFile(path, []byte(time.Now().Format(time.RFC3339Nano)))
	}
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// MachineIdleAt returns when SetMachineIdle has recorded that this machine was in no cluster.
func (l *Login) MachineIdleAt() (at time.Time, ok bool) {
	text, err := bounded.ReadFile(filepath.Join(l.Dir, idleFile), bounded.MaxLine)
	if err != nil {
		return time.Time{}, false
	}
	at, err = time.Parse(time.RFC3339Nano, string(text))
	return at, err == nil
}
