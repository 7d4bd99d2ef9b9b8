package dns01

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

const (
	commandTimeout = 5 * time.Minute
	maxOutput      = 16 << 10
)

// parseEnvironment reads lines of NAME=VALUE. It removes quotes around a value, and expands nothing.
func parseEnvironment(file secret.Value) (variables []string, err error) {
	const nameCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"
	for i, line := range strings.Split(file.Reveal(), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		name, value, ok := strings.Cut(strings.TrimPrefix(line, "export "), "=")
		if !ok || name == "" || strings.Trim(name, nameCharacters) != "" || strings.ContainsRune(value, 0) {
			return nil, fmt.Errorf("line %d: must be NAME=VALUE, without NUL bytes", i+1)
		}
		if last := len(value) - 1; last > 0 && value[0] == value[last] && (value[0] == '"' || value[0] == '\'') {
			value = value[1:last]
		}
		variables = append(variables, name+"="+value)
	}
	return variables, nil
}

// inheritedEnvironment returns the few variables of the daemon that a program needs to call an API.
func inheritedEnvironment() []string {
	inherited := []string{"PATH", "HOME", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "SSL_CERT_FILE", "SSL_CERT_DIR"}
	return slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return !slices.Contains(inherited, strings.ToUpper(name))
	})
}

// run calls a provider's program. Its output goes only to the log, because limited roles can read the error.
func (c *Client) run(ctx context.Context, p Provider, do action, r Record) error {
	credentials, err := parseEnvironment(p.Secret)
	if err != nil {
		return err
	}
	manager, _ := os.Hostname() // The name is only for messages.
	info, err := os.Stat(p.Command)
	if err != nil || !info.Mode().IsRegular() || info.Mode()&0o111 == 0 {
		return fmt.Errorf("%s is not an executable file on manager %s: install the program on all managers", p.Command, manager)
	}
	if othersCanWrite(info) {
		return fmt.Errorf("users other than root can change %s on manager %s: make root its owner, with mode 755", p.Command, manager)
	}
	args := []string{string(do), r.Name, r.Value}
	if p.Raw {
		token, _, _ := strings.Cut(r.KeyAuthorization, ".")
		args = []string{string(do), "--", r.Domain, token, r.KeyAuthorization}
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	var output limitedOutput
	cmd := exec.CommandContext(ctx, p.Command, args...)
	cmd.Dir = "/"
	cmd.Env = append(inheritedEnvironment(), credentials...)
	cmd.Stdout, cmd.Stderr = &output, &output
	cmd.WaitDelay = time.Second
	cancelWithChildren(cmd)
	err = cmd.Run()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = errors.New("timeout")
	}
	c.Log.Warn("the program of a DNS provider failed",
		zap.String("command", p.Command), zap.String("output", output.without(credentials)), zap.Error(err))
	return fmt.Errorf("%s %s failed (%w): its output is in the daemon's log on manager %s", p.Command, do, err, manager)
}

// limitedOutput keeps the beginning of a program's output.
type limitedOutput struct{ data []byte }

// Write implements io.Writer.
func (o *limitedOutput) Write(p []byte) (int, error) {
	o.data = append(o.data, p[:min(len(p), maxOutput-len(o.data))]...)
	return len(p), nil
}

// without returns the output with the values of the variables masked.
func (o *limitedOutput) without(variables []string) string {
	text := string(o.data)
	if len(text) == maxOutput {
		text = text[:strings.LastIndexByte(text, '\n')+1] // The last line may end in the middle of a value.
	}
	var values []string
	for _, variable := range variables {
		if _, value, _ := strings.Cut(variable, "="); value != "" {
			values = append(values, value)
		}
	}
	slices.SortFunc(values, func(a, b string) int { return len(b) - len(a) }) // One value may contain another.
	for _, value := range values {
		text = strings.ReplaceAll(text, value, secret.Placeholder)
	}
	return text
}
