package nodeadd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"golang.org/x/term"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// connectAll opens a root shell on each host, and collects its facts.
func (o *operation) connectAll(ctx context.Context) error {
	limit := maxParallel
	if o.cli.ReadsTerminal() {
		limit = 1 // ssh and sudo may ask questions, which must not overlap.
	}
	connected, connectErr := eachHost(o.hosts, limit, func(h *host) error { return o.connect(ctx, h) })
	_, inspectErr := eachHost(connected, maxParallel, func(h *host) error { return h.inspect(ctx) })
	return errors.Join(connectErr, inspectErr)
}

func (o *operation) connect(ctx context.Context, h *host) (err error) {
	ssh := exec.CommandContext(ctx, "ssh", append(h.sshArgs(), shellLoop)...)
	if o.cli.ReadsTerminal() {
		ssh.Stderr = visible.Raw(o.cli.Err) // ssh may ask the user to touch a key or to open a link.
	}
	if h.shell, err = startShell(ssh); err != nil {
		return err
	}
	output, err := h.shell.run(accountScript)
	if err != nil {
		return err
	}
	h.account = parseAccount(output)
	if h.account.isRoot {
		return nil
	}
	if err := o.sudo(ctx, h); err != nil {
		return fmt.Errorf("user %s cannot become root with sudo: %w", h.account.user, err)
	}
	return nil
}

// sudo makes the host's shell a root shell. A password that is typed goes only to the host that it was typed for.
func (o *operation) sudo(ctx context.Context, h *host) error {
	err := h.shell.becomeRoot(secret.Value{})
	// sudo says "a password is required", and sudo-rs "interactive authentication is required".
	if err == nil || !strings.Contains(err.Error(), "is required") {
		return err
	}
	password := o.sudoPassword
	if password.IsZero() {
		if !o.cli.ReadsTerminal() {
			return fmt.Errorf("%w; use --sudo-password-stdin, or run the command in a terminal", err)
		}
		fmt.Fprintf(o.cli.Err, "sudo password of %s on %s: ", h.account.user, h)
		password, err = readPassword(ctx, int(o.cli.In.(*os.File).Fd()))
		fmt.Fprintln(o.cli.Err)
		if err != nil {
			return err
		}
	}
	return h.shell.becomeRoot(password)
}

func readPassword(ctx context.Context, terminal int) (secret.Value, error) {
	state, err := term.GetState(terminal)
	if err != nil {
		return secret.Value{}, err
	}
	text, err := command.Interruptible(ctx, func() ([]byte, error) { return term.ReadPassword(terminal) })
	return secret.New(string(text)), errors.Join(err, term.Restore(terminal, state))
}

func (o *operation) disconnectAll() {
	for _, h := range o.hosts {
		if h.shell != nil {
			h.shell.close()
		}
	}
}
