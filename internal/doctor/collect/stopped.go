package collect

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/internal/doctor"
)

// Stopped runs the doctor checks on a machine whose daemon is not running.
func Stopped(ctx context.Context, engine Engine, dataDir string) []doctor.Finding {
	words := lastLogged(ctx, dataDir)
	for dataDir != "/" { // The data directory may not exist yet, so use its nearest existing parent.
		if _, err := os.Stat(dataDir); err == nil {
			break
		}
		dataDir = filepath.Dir(dataDir)
	}
	return NewMachine(engine, dataDir).Diagnose(ctx, doctor.Facts{State: doctor.Stopped, LastLogged: words}, nil)
}

// lastLogged returns the last line of the daemon's log, if a log exists. It looks in the systemd journal, and
// then in the log file of a daemon that was started by "swarm init".
func lastLogged(ctx context.Context, dataDir string) string {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	// Without systemd, journalctl fails, and only the log file is used.
	journal, _ := exec.CommandContext(ctx, "journalctl", "--quiet", "--no-pager", "--output=cat", "--lines=20", "_SYSTEMD_UNIT=shoal.service").Output()
	if line := lastLine(string(journal)); line != "" {
		return line
	}
	file, _ := os.ReadFile(filepath.Join(dataDir, "daemon.log")) // The error is ignored, because the log file may not exist.
	return lastLine(string(file))
}

// lastLine returns the last non-empty line of a text.
func lastLine(text string) (last string) {
	lines := bufio.NewScanner(strings.NewReader(text))
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		if line := strings.Join(strings.Fields(lines.Text()), " "); line != "" {
			last = line
		}
	}
	return last
}
