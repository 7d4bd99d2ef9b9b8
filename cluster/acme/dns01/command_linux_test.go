package dns01

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func TestCommand(t *testing.T) {
	t.Setenv("SHOAL_TOKEN", "of the daemon")
	path := filepath.Join(t.TempDir(), "update dns")
	if err := os.WriteFile(path, []byte("#!/bin/sh\nprintf '%s|' \"$@\" \"$TOKEN\" \"$SHOAL_TOKEN\"\nexit 3\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	core, logs := observer.New(zap.WarnLevel)
	c := &Client{Log: zap.New(core)}
	p := Provider{api.DNSProvider{Method: api.DNSCommand, Command: path}, secret.New(`TOKEN="a $b"`)}
	r := Record{Name: "_acme-challenge.a.test.", Value: "-value", Domain: "a.test", KeyAuthorization: "token.key"}
	for raw, args := range map[bool]string{false: "cleanup|_acme-challenge.a.test.|-value|", true: "cleanup|--|a.test|token|token.key|"} {
		p.Raw = raw
		if err := c.Remove(t.Context(), p, r); err == nil || !strings.Contains(err.Error(), "status 3") || strings.Contains(err.Error(), "|") {
			t.Fatalf("the error must have the exit code and no output: %v", err)
		}
		if got, want := logs.TakeAll()[0].ContextMap()["output"], args+secret.Placeholder+"||"; got != want {
			t.Errorf("the output is %q, want %q", got, want)
		}
	}
	for mode, want := range map[os.FileMode]string{0o777: "other than root can change", 0o600: "not an executable file"} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		if err := c.Remove(t.Context(), p, r); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("mode %o: %v", mode, err)
		}
	}
}
