package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

var consoleURL = regexp.MustCompile(`(http://\S+)\n`)

// startConsole leaves "shoal ui" running on the client host, where it ends with the testbed, and returns its URL.
func (s *story) startConsole(ctx context.Context) (url string, err error) {
	client := s.bed.Client()
	// Only root may read the output, because the URL gives access to the cluster.
	command := "umask 077; setsid shoal ui --no-open --listen " + net.JoinHostPort(client.IP.String(), "8090") + " >../console.log 2>&1 &"
	if _, err := quietly(ctx, client, s.inFolder(command)...); err != nil {
		return "", err
	}
	err = testbed.Poll(ctx, settle, func() error {
		output, err := os.ReadFile(filepath.Join(s.bed.Dir(), "console.log"))
		if err != nil {
			return err
		}
		found := consoleURL.FindSubmatch(output)
		if found == nil {
			return fmt.Errorf("shoal ui has printed no URL: %s", output)
		}
		url = string(found[1])
		return nil
	})
	return url, err
}

func (s *story) console(ctx context.Context) error {
	if err := s.chapter(ctx, "Look around", "The cluster keeps running."); err != nil {
		return err
	}
	url, err := s.startConsole(ctx)
	if err != nil {
		return err
	}
	h := s.first()
	for _, line := range [][2]string{
		{"the web console", s.paint(bold, url) + " (works once)"},
		{"use the cluster", "export SHOAL_HOST=unix://" + h.Socket() + " PATH=" + filepath.Dir(h.ShoalBinary()) + ":$PATH"},
		{"the project", "cd " + s.folder()},
		{"its logs", "shoal compose logs"},
		{"the production checks", "shoal doctor"},
		{"the console again", "shoal ui"},
		{"remove everything", "make demo-down"},
	} {
		s.printf("   %s %s\n", s.paint(dim, fmt.Sprintf("%-22s", line[0])), line[1])
	}
	s.printf("\n")
	return nil
}
