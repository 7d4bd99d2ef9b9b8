package main

import (
	"context"
	"embed"
	"fmt"
	"os"
	"path/filepath"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// project is the Compose project of the demo. Its images have only this machine's busybox, so nothing is downloaded.
//
//go:embed shop
var project embed.FS

const (
	domain = "shop.test"
	volume = "shop_data"
)

// folder returns the project's folder, which is removed with the testbed.
func (s *story) folder() string { return filepath.Join(s.bed.Dir(), "shop") }

func (s *story) writeProject() error {
	busybox, err := os.ReadFile("/usr/bin/busybox")
	if err != nil {
		return fmt.Errorf("the demo needs a static busybox: %w", err)
	}
	if err := os.CopyFS(s.bed.Dir(), project); err != nil {
		return err
	}
	for _, service := range []string{"web", "store"} {
		if err := os.WriteFile(filepath.Join(s.folder(), service, "busybox"), busybox, 0o755); err != nil {
			return err
		}
		// Embedded files have no modes.
		if err := os.Chmod(filepath.Join(s.folder(), service, "index.cgi"), 0o755); err != nil {
			return err
		}
	}
	return nil
}

// inFolder returns the arguments that run a shell command in the project's folder, connected to the first host.
func (s *story) inFolder(command string) []string {
	socket := "unix://" + s.first().Socket()
	return []string{"env", "--chdir", s.folder(), "SHOAL_HOST=" + socket, "DOCKER_HOST=" + socket, "sh", "-c", command}
}

// show prints and runs shell commands in the project's folder.
func (s *story) show(ctx context.Context, commands ...string) error {
	for _, command := range commands {
		s.prompt(command)
		if err := s.perform(ctx, s.bed.Client(), s.inFolder(command)...); err != nil {
			return fmt.Errorf("%s: %w", command, err)
		}
	}
	return nil
}

func (s *story) curl(path string) string {
	return fmt.Sprintf("curl -sS --noproxy '*' --cacert ca.pem --connect-to ::%s 'https://%s%s'", s.first().IP, domain, path)
}

// showPage waits until the app's page has the expected text, and prints it.
func (s *story) showPage(ctx context.Context, want string) error {
	s.prompt(s.curl("/"))
	err := testbed.Poll(ctx, settle, func() error {
		got, err := quietly(ctx, s.bed.Client(), s.inFolder(s.curl("/"))...)
		if err == nil && got != want {
			return fmt.Errorf("the page says %q instead of %q", got, want)
		}
		return err
	})
	if err != nil {
		return err
	}
	s.printf("%s\n\n", s.paint(green, want))
	return s.rest(ctx)
}
