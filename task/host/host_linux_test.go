package host

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// These tests replace the runner, so they start no program.

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// programHeader returns the beginning of a program for this architecture.
func programHeader(t *testing.T) []byte {
	self, err := os.Open("/proc/self/exe")
	must(t, err)
	defer self.Close()
	header, err := io.ReadAll(io.LimitReader(self, 64))
	must(t, err)
	return header
}

func writeArchive(t *testing.T, dir workDir, program []byte) api.ReleaseFile {
	var packed bytes.Buffer
	zipped := gzip.NewWriter(&packed)
	archive := tar.NewWriter(zipped)
	must(t, archive.WriteHeader(&tar.Header{Name: release.BinaryPath, Size: int64(len(program))}))
	_, err := archive.Write(program)
	must(t, err, archive.Close(), zipped.Close())
	file := api.ReleaseFile{Version: "9.0.0", SHA256: fmt.Sprintf("%x", sha256.Sum256(packed.Bytes())), Size: int64(packed.Len())}
	must(t, dir.store().Put(releaseScope, blobOf(file), &packed))
	return file
}

type scenario struct {
	failing, pid, recorded                  string // a command that fails, the daemon's PID, and dpkg's version afterwards
	unconfirmed, locked, converted, corrupt bool
	busy                                    int // how often dpkg finds its lock taken

	wantFailure string
	wantOld     bool
}

func (s *scenario) run(_ context.Context, program string, args ...string) (string, error) {
	switch command := program + " " + args[0]; {
	case command == s.failing:
		return "", errors.New("broken")
	case program == "dpkg" && s.busy > 0:
		s.busy--
		return "", errors.New("dpkg frontend lock was locked by another process")
	case program == "dpkg-query":
		return s.recorded, nil
	}
	return s.pid, nil
}

func TestInstaller(t *testing.T) {
	for name, s := range map[string]*scenario{
		"success":           {},
		"locked manager":    {unconfirmed: true, locked: true},
		"dpkg is busy":      {busy: 3},
		"no start":          {failing: "systemctl restart", wantFailure: "has returned to version 1.0.0", wantOld: true},
		"crash":             {pid: "0", wantFailure: "exited", wantOld: true},
		"no rejoin":         {unconfirmed: true, wantFailure: "did not rejoin", wantOld: true},
		"converted data":    {pid: "0", converted: true, wantFailure: "could not return to version 1.0.0: its data now has format"},
		"corrupt file":      {corrupt: true, wantFailure: "corrupt", wantOld: true},
		"dpkg refuses":      {failing: "dpkg --install", recorded: "1.0.0", wantFailure: "has returned", wantOld: true},
		"dpkg stops midway": {failing: "dpkg --install", recorded: "9.0.0", wantFailure: "not fully installed"},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, s.play) })
	}
}

func (s *scenario) play(t *testing.T) {
	dir, binary, format := workDirOf(t.TempDir()), filepath.Join(t.TempDir(), "shoal"), release.DataFormat
	file := writeArchive(t, dir, programHeader(t))
	must(t, os.Mkdir(string(dir), 0o700))
	must(t, os.WriteFile(binary, []byte("old"), 0o755), link(binary, previousBinary(binary)), save(dir.confirmed(), "earlier"))
	if !s.unconfirmed {
		must(t, save(dir.confirmed(), "run"))
	}
	if s.corrupt {
		must(t, os.Truncate(dir.packed(file), 10))
	}
	if s.converted {
		format++
	}
	j := job{RunID: "run", File: file, Kind: release.Deb, OldVersion: "1.0.0", Binary: binary}
	r := newJobRunner(j, dir, s.run, func() (int, error) { return format, nil }, func(context.Context, string) bool { return s.locked })
	must(t, r.finish(t.Context()))
	result, err := load[job](dir.job())
	must(t, err)
	if !result.Finished || !strings.Contains(result.Failure, s.wantFailure) || s.wantFailure == "" && result.Failure != "" {
		t.Errorf("the result is %+v, want the failure %q", result, s.wantFailure)
	}
	if !dir.store().IsEmpty() {
		t.Error("the staged file is left")
	}
	if content, err := os.ReadFile(binary); err != nil || (string(content) == "old") != s.wantOld {
		t.Errorf("the binary is %q; %v", content, err)
	}
}

func TestProbe(t *testing.T) {
	foreign := programHeader(t)
	foreign[18] = 22 // s390
	for want, program := range map[string][]byte{"wrong architecture": foreign, "does not have version 9.0.0": programHeader(t)} {
		a := &Agent{dir: workDirOf(t.TempDir())}
		a.run = func(context.Context, string, ...string) (string, error) { return "shoal version 19.0.0", nil }
		file, target := writeArchive(t, a.dir, program), filepath.Join(t.TempDir(), "next")
		if err := a.probe(t.Context(), release.Archive, file, target); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if _, err := os.Stat(target); err == nil {
			t.Error("the probe has left its binary behind")
		}
	}
}

// A daemon on an ordinary test host shares its files with the real machine, and relies on this refusal.
func TestOnlyTheUnitActs(t *testing.T) {
	a := &Agent{cfg: Config{Allowed: "all"}, dir: workDirOf(t.TempDir())}
	a.run = func(_ context.Context, program string, args ...string) (string, error) {
		if args[0] != "show" {
			t.Errorf("ran %s %s", program, args)
		}
		return "0", nil
	}
	boot, err := bootID()
	must(t, err)
	for _, request := range []api.HostRequest{{RunID: "run", Reboot: boot}, {RunID: "run", Install: "checksum"}} {
		if status, err := a.Answer(t.Context(), request); err != nil || status.Failure != errNoUnit.Error() {
			t.Errorf("%+v: got %+v, %v", request, status, err)
		}
	}
	if err := a.Stage(t.Context(), api.ReleaseFile{}, strings.NewReader("")); err == nil || err.Error() != errNoUnit.Error() {
		t.Errorf("Stage returned %v", err)
	}
}

func TestRollingUpgradeCannotSkipARelease(t *testing.T) {
	this := api.ReleaseFile{Version: release.Number}
	for j, isRefused := range map[*job]bool{
		{File: this, OldVersion: "0.4.0"}:                              true,
		{File: this, OldVersion: "0.4.0", Finished: true}:              false,
		{File: this, OldVersion: release.OldestPeer}:                   false,
		{File: api.ReleaseFile{Version: "0.5.0"}, OldVersion: "0.4.0"}: false,
	} {
		dataDir := t.TempDir()
		dir := workDirOf(dataDir)
		if err := errors.Join(CheckUpgrade(dataDir), os.Mkdir(string(dir), 0o700), save(dir.job(), j)); err != nil {
			t.Fatal(err)
		}
		if err := CheckUpgrade(dataDir); (err != nil) != isRefused {
			t.Errorf("%+v: %v", j, err)
		}
	}
}
