package plugin

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

// absentCA is the path of a CA certificate file that never exists. The plugin spec file refers to this path
// so that Docker engines fail immediately, instead of retrying, while the network driver is not running; see
// writeSpec.
const absentCA = "/nonexistent/the-network-driver-is-not-running"

// writeSpec writes a plugin spec file that makes engines fail immediately while the driver is not running.
//
// A starting engine looks for the driver once per network, and again for every container that was running
// when the engine stopped. If it finds neither a socket nor a spec file, or finds a socket that no process
// serves, it retries for 15 seconds each time, which adds up to minutes on a busy host. The engine looks for
// the socket first. If there is no socket, it reads this spec file, which requires TLS with a certificate
// that cannot be loaded. That is the only error that engines do not retry. Once the socket exists, engines
// use the socket, so the spec file can stay.
func (p *Plugin) writeSpec() error {
	spec, err := json.MarshalIndent(map[string]any{
		"Name":      Driver,
		"Addr":      "unix://" + p.socket,
		"TLSConfig": map[string]any{"CAFile": absentCA},
	}, "", "  ")
	if err != nil {
		return err
	}
	err = os.MkdirAll(filepath.Dir(p.spec), 0o700)
	if err == nil {
		err = atomicfile.Write(p.spec, append(spec, '\n'), 0o600)
	}
	if err != nil {
		return fmt.Errorf("write the network driver's plugin spec file: %w", err)
	}
	return nil
}

// Clear removes the plugin spec file that Listen wrote. Call it only after Run has returned.
func (p *Plugin) Clear() error {
	if err := os.Remove(p.spec); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the network driver's plugin spec file: %w", err)
	}
	return nil
}
