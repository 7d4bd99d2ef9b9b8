package floating

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

const (
	commandTime = time.Minute // timeout for one run of the address command
	// A failed address command is retried with exponential backoff between these limits.
	minCommandPause = time.Second
	maxCommandPause = time.Minute
)

// runCommandUntilSuccess runs the user's address command until it succeeds once. The command moves the floating IP to this host
// where that requires a request to a cloud provider.
func (a *address) runCommandUntilSuccess(ctx context.Context, on iface) {
	report := func(text string) {
		a.holder.report(a.prefix.Addr(), func(p *problems) { p.command = text })
	}
	backoff := reconcile.Backoff{Min: minCommandPause, Max: maxCommandPause}
	for range backoff.Attempts(ctx) {
		output, err := a.command(ctx, on)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			report("")
			return
		}
		a.log.Error("the address command for a floating IP failed; retrying",
			zap.Error(err), zap.ByteString("output", output), zap.Duration("pause", backoff.Peek()))
		report(api.AddressCommandProblem(err.Error()))
	}
}

// command runs the user's address command once and returns the end of its output. The output may contain
// cloud credentials, so it must only go to the daemon's log. Anyone who can read that log can also read and
// change the command.
func (a *address) command(ctx context.Context, on iface) (output []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, commandTime)
	defer cancel()
	cfg := a.holder.cfg
	cmd := exec.CommandContext(ctx, cfg.Command)
	cmd.Env = append(os.Environ(),
		"SHOAL_ADDRESS="+a.prefix.String(), "SHOAL_INTERFACE="+on.name, "SHOAL_NODE_ID="+cfg.NodeID, "SHOAL_NODE="+cfg.Hostname)
	cmd.WaitDelay = time.Second // Do not wait for long for grandchild processes that keep the output pipe open.
	out, err := cmd.CombinedOutput()
	const most = 2000 // number of bytes to keep from the end of the output, which usually contains the reason for a failure
	out = bytes.TrimSpace(out)
	return bytes.ToValidUTF8(out[max(0, len(out)-most):], nil), err
}
