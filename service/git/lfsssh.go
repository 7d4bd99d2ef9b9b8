package git

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/transport"
	"golang.org/x/crypto/ssh"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// commandNotFound is the exit status of a shell that does not have a command.
const commandNotFound = 127

// authenticateLFS asks an SSH server for the URL of its Git LFS API, and for the headers that grant access to it. The
// result is empty if the server does not have the command git-lfs-authenticate.
func authenticateLFS(ctx context.Context, e *transport.Endpoint, f api.GitFetch) (lfsLink, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*connectTimeout)
	defer cancel()
	var link lfsLink
	to := originOf(e)
	address := net.JoinHostPort(to.host, strconv.Itoa(to.port))
	_, err := withSSHConfig(e, f, func(config *ssh.ClientConfig) error {
		conn, err := dialTCP(ctx, address, f.Guarded)
		if err != nil {
			return err
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
		c, channels, requests, err := ssh.NewClientConn(conn, address, config)
		if err != nil {
			return err
		}
		return runForJSON(ssh.NewClient(c, channels, requests), "git-lfs-authenticate "+shellQuote(e.Path)+" download", &link)
	})
	if exit, ok := errors.AsType[*ssh.ExitError](err); ok && exit.ExitStatus() == commandNotFound {
		return lfsLink{}, nil
	}
	if err != nil {
		return lfsLink{}, fmt.Errorf("git-lfs-authenticate on %s: %w", e.Host, cmp.Or(ctx.Err(), err))
	}
	return link, nil
}

// runForJSON runs a command over SSH, and decodes its output.
func runForJSON(client *ssh.Client, command string, into any) error {
	run, err := client.NewSession()
	if err != nil {
		return err
	}
	defer run.Close()
	stdout, err := run.StdoutPipe()
	if err != nil {
		return err
	}
	if err := run.Start(command); err != nil {
		return err
	}
	if json.NewDecoder(io.LimitReader(stdout, maxLFSAnswer)).Decode(into) == nil {
		return nil
	}
	return cmp.Or(run.Wait(), errors.New("its output is not JSON"))
}

// shellQuote quotes a word for a shell, but only if it has special characters: some git servers parse the command
// themselves, and Git LFS sends them no quotes.
func shellQuote(word string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-~"
	if strings.Trim(word, plain) == "" {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
