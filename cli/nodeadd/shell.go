package nodeadd

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

const (
	// replyMark begins the lines of a reply. Other lines, such as greetings of a login shell, are skipped.
	replyMark = "shoal-reply:"
	// toolCheck ends the shell on a host that could never send a complete reply.
	toolCheck = `for p in base64 head tr cat; do command -v $p >/dev/null || ` +
		`{ echo "the host does not have the program $p: install coreutils there"; exit 127; }; done`
	// shellLoop is the command that ssh runs. It evaluates one encoded line at a time. Its quoting works in every
	// login shell, including fish and csh.
	shellLoop = `sh -c '` + toolCheck + `; echo; echo ` + replyMark + `exit:0; while read -r line; do eval "$(echo $line | base64 -d)"; done'`
	// requestFormat runs a script with a given number of input bytes, and skips those that the script did not read.
	// The output is collected on the host, so a lost connection does not interrupt the script.
	requestFormat = `head -c %d | {
	export LC_ALL=C DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
	export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH
	umask 022
	send() { echo "` + replyMark + `$1:$(base64 | tr -d '\n')"; }
	{ code=$({ { { sh -euc %s 3>&- 4>&-; echo $? >&4; } | send out >&3; } 2>&1 | send err >&3; } 4>&1); } 3>&1
	cat >/dev/null
	echo "` + replyMark + `exit:$code"
}`
	maxReply = 64 << 20
	// shownLines is how much of a program's output an error has.
	shownLines = 12
)

// errDisconnected means that ssh has exited, so that it is useless to try again.
var errDisconnected = errors.New("no SSH connection")

// shell runs scripts on a host, one at a time, all through one SSH connection. So the user authenticates only once.
type shell struct {
	mu       sync.Mutex
	in       io.WriteCloser
	replies  *bufio.Scanner
	wait     func() error
	messages bytes.Buffer // what ssh has printed; it may be read only after wait
	// skipped has the last lines that were no reply. Cloud images use such a line to name the right user.
	skipped []string
}

// startShell starts a command that runs shellLoop. The command's own messages also go to its Stderr, if that is set.
func startShell(cmd *exec.Cmd) (*shell, error) {
	s := &shell{wait: sync.OnceValue(cmd.Wait)}
	cmd.Stderr = io.MultiWriter(&s.messages, cmp.Or(cmd.Stderr, io.Discard))
	cmd.WaitDelay = time.Second // A proxy command may keep the pipes open.
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if s.in, err = cmd.StdinPipe(); err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the OpenSSH client: %w", err)
	}
	s.replies = bufio.NewScanner(out)
	s.replies.Buffer(nil, maxReply)
	if _, err := s.readReply(); err != nil {
		return nil, err
	}
	return s, nil
}

// close ends the remote shell, and waits until it has removed its temporary files.
func (s *shell) close() {
	_ = s.in.Close()
	_ = s.wait() // Failures were reported by the script that they affected.
}

// run runs a script with arguments, and returns its standard output. An error has the end of its standard error.
func (s *shell) run(script string, args ...string) (string, error) {
	return s.runWithInput(nil, script, args...)
}

func (s *shell) runWithInput(input []byte, script string, args ...string) (string, error) {
	words := quote(script) + " shoal"
	for _, arg := range args {
		words += " " + quote(arg)
	}
	return s.evaluate(fmt.Sprintf(requestFormat, len(input), words), input)
}

// becomeRoot replaces the remote shell with one that sudo runs. The password is empty if sudo needs none.
func (s *shell) becomeRoot(password secret.Value) error {
	sudo, input := "sudo -k -n ", []byte(nil)
	if !password.IsZero() {
		sudo, input = "sudo -k -S -p '' ", []byte(password.Reveal()+"\n")
	}
	// Try it first, because a failure of exec would end the connection.
	if _, err := s.runWithInput(input, sudo+"sh -c :"); err != nil {
		return err
	}
	_, err := s.evaluate("exec "+sudo+shellLoop, input)
	return err
}

// tempDir creates a directory in parent, which is removed when the connection ends. A shell can have only one.
func (s *shell) tempDir(parent string) (string, error) {
	out, err := s.run(`mktemp -d "$1/shoal-install.XXXXXX"`, parent)
	if err != nil {
		return "", err
	}
	dir := strings.TrimSpace(out)
	remove := "rm -rf " + quote(dir)
	_, err = s.evaluate("trap "+quote(remove)+" EXIT; trap exit HUP PIPE TERM; echo "+replyMark+"exit:0", nil)
	return dir, err
}

// evaluate sends shell code that reads exactly the input, and prints a reply.
func (s *shell) evaluate(code string, input []byte) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	line := base64.StdEncoding.EncodeToString([]byte(code)) + "\n"
	if _, err := io.Copy(s.in, io.MultiReader(strings.NewReader(line), bytes.NewReader(input))); err != nil {
		return "", s.disconnected()
	}
	return s.readReply()
}

func (s *shell) readReply() (string, error) {
	streams := map[string]string{}
	for s.replies.Scan() {
		reply, ok := strings.CutPrefix(s.replies.Text(), replyMark)
		if !ok {
			s.skipped = append(s.skipped[max(0, len(s.skipped)-shownLines):], reply)
			continue
		}
		s.skipped = nil
		name, value, _ := strings.Cut(reply, ":")
		switch {
		case name == "exit" && value == "0":
			return streams["out"], nil
		case name == "exit":
			return streams["out"], errors.New(cmp.Or(lastLines(streams["err"]), "exit code "+value))
		}
		text, err := base64.StdEncoding.DecodeString(value)
		if err != nil {
			return "", fmt.Errorf("read the host's reply: %w", err)
		}
		streams[name] = string(text)
	}
	if err := s.replies.Err(); errors.Is(err, bufio.ErrTooLong) {
		return "", fmt.Errorf("read the host's reply: %w", err)
	}
	return "", s.disconnected()
}

func (s *shell) disconnected() error {
	s.close()
	output := s.messages.String() + "\n" + strings.Join(s.skipped, "\n")
	return fmt.Errorf("%w: %s", errDisconnected, cmp.Or(lastLines(output), "the connection was closed"))
}

// lastLines returns the end of a program's output, with indented continuation lines.
func lastLines(text string) string {
	lines := strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' })
	return strings.Join(lines[max(0, len(lines)-shownLines):], "\n    ")
}

// quote makes text a single word of the POSIX shell.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
