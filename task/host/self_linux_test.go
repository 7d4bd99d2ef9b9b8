package host

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// machine is a host with systemd, on which an unpacked archive is installed.
type machine struct {
	old              string // the content of the installed binary, or "" if there is none
	disabled, start  bool
	crashes          bool // the new daemon exits
	format, converts int  // the data format, and the one that the new daemon writes

	prefix   string
	commands []string
}

func (m *machine) binary() string {
	content, _ := os.ReadFile(filepath.Join(m.prefix, treeBinary))
	return string(content)
}

func (m *machine) run(_ context.Context, program string, args ...string) (string, error) {
	command := filepath.Base(program) + " " + args[0]
	m.commands = append(m.commands, command)
	switch {
	case command == "shoal --version":
		return "shoal version 0.4.0", nil
	case m.disabled && strings.HasPrefix(command, "systemctl is-"):
		return "", errors.New("exit status 1")
	case command == "systemctl restart":
		m.format = max(m.format, m.converts)
	case command == "systemctl show" && args[3] == "ActiveState":
		return "inactive", nil
	case command == "systemctl show" && m.crashes:
		return "0", nil
	}
	return "no-such-process", nil
}

func (m *machine) install(t *testing.T) (string, error) {
	source := t.TempDir()
	m.prefix = t.TempDir()
	write := func(path, content string) {
		must(t, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o755))
	}
	write(filepath.Join(source, release.BinaryPath), "new")
	write(filepath.Join(source, "usr", treeUnit), "ExecStart=/usr/bin/shoal daemon")
	write(filepath.Join(source, "usr", treeScript), "")
	must(t, os.Mkdir(filepath.Join(m.prefix, "bin"), 0o755))
	if m.old != "" {
		write(filepath.Join(m.prefix, treeBinary), m.old)
	}
	var out strings.Builder
	s := &selfInstaller{
		Installation: release.Installation{Source: source, Prefix: m.prefix, Start: m.start, Version: "9.0.0"},
		kind:         release.Archive,
		self:         filepath.Join(source, release.BinaryPath),
		hasSystemd:   true,
		out:          &out,
	}
	s.connect(m.run, func() (int, error) {
		if m.format == 0 {
			return 0, fs.ErrNotExist
		}
		return m.format, nil
	})
	err := s.install(t.Context(), "/data")
	return out.String(), err
}

func TestInstallSelf(t *testing.T) {
	for name, c := range map[string]struct {
		machine           machine
		want, binary      string
		restarts, hasUnit bool
	}{
		"new host":         {machine{}, "Installed shoal 9.0.0", "new", true, true},
		"upgrade":          {machine{old: "old", format: 2}, "Installed", "new", true, true},
		"same build":       {machine{old: "new"}, "already installed", "new", false, false},
		"only the binary":  {machine{old: "new", start: true}, "Installed", "new", true, true},
		"disabled":         {machine{old: "old", disabled: true}, "Installed", "new", false, true},
		"disabled, start":  {machine{old: "old", disabled: true, start: true}, "Installed", "new", true, true},
		"crash":            {machine{old: "old", crashes: true}, "has returned to version 0.4.0", "old", true, false},
		"readable format":  {machine{old: "old", crashes: true, format: 2, converts: 3}, "has returned", "old", true, false},
		"converted data":   {machine{old: "old", crashes: true, format: 2, converts: 4}, "now has format 4", "new", true, false},
		"data of a future": {machine{old: "old", format: 99}, "/data has data format 99", "old", false, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := &c.machine
				out, err := m.install(t)
				if err != nil {
					out = err.Error()
				}
				if !strings.Contains(out, c.want) || m.binary() != c.binary {
					t.Errorf("got %q and the binary %q, want %q and %q", out, m.binary(), c.want, c.binary)
				}
				if all := strings.Join(m.commands, ", "); strings.Contains(all, "systemctl restart") != c.restarts {
					t.Errorf("ran %s", all)
				}
				unit, _ := os.ReadFile(filepath.Join(m.prefix, treeUnit))
				if (string(unit) == "ExecStart="+m.prefix+"/bin/shoal daemon") != c.hasUnit {
					t.Errorf("the unit is %q", unit)
				}
				if files, err := os.ReadDir(filepath.Join(m.prefix, "bin")); err != nil || len(files) != 1 {
					t.Errorf("bin has %v; %v", files, err)
				}
			})
		})
	}
}

func TestConfiguredDataDir(t *testing.T) {
	for settings, want := range map[string]string{
		"":                    defaultDataDir,
		"#SHOAL_DATA_DIR=/no": defaultDataDir,
		"SHOAL_DATA_DIR=/first\n  SHOAL_DATA_DIR=\"/my data\"\r\n": "/my data",
	} {
		file := filepath.Join(t.TempDir(), "shoal")
		must(t, os.WriteFile(file, []byte(settings), 0o600))
		if got := configuredDataDir(file); got != want {
			t.Errorf("%q: got %q", settings, got)
		}
	}
}
