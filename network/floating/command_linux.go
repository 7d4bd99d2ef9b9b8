package floating

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"time"

	"go.uber.org/zap"

	"shoal/internal/api"
	"shoal/internal/notify"
)

const (
	commandTime = time.Minute // for one run
	// A command that fails is repeated after a pause, which doubles.
	minCommandPause = time.Second
	maxCommandPause = time.Minute
)

// tell runs the user's command until it succeeds once: it moves the address where that takes a request to a cloud.
func (a *address) tell(ctx context.Context, on iface) {
	report := func(text string) {
		a.holder.report(a.prefix.Addr(), func(p *problems) { p.command = text })
	}
	for pause := minCommandPause; ; pause = min(2*pause, maxCommandPause) {
		output, err := a.command(ctx, on)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			report("")
			return
		}
		a.log.Error("the command for addresses failed; repeating it", zap.Error(err), zap.ByteString("output", output), zap.Duration("pause", pause))
		report(api.AddressCommandProblem(err.Error()))
		if !notify.Sleep(ctx, pause) {
			return
		}
	}
}

// command runs the user's command once, and returns the end of its output. The output may have credentials of the cloud.
// It belongs only in the daemon's log, whose readers can also read and change the command.
func (a *address) command(ctx context.Context, on iface) (output []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, commandTime)
	defer cancel()
	cfg := a.holder.cfg
	cmd := exec.CommandContext(ctx, cfg.Command)
	cmd.Env = append(os.Environ(),
		"SHOAL_ADDRESS="+a.prefix.String(), "SHOAL_INTERFACE="+on.name, "SHOAL_NODE_ID="+cfg.NodeID, "SHOAL_NODE="+cfg.Hostname)
	cmd.WaitDelay = time.Second // for grandchildren that keep the output open
	out, err := cmd.CombinedOutput()
	const most = 2000 // bytes of the output, whose end usually has the reason
	out = bytes.TrimSpace(out)
	return bytes.ToValidUTF8(out[max(0, len(out)-most):], nil), err
}
