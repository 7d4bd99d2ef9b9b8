//go:build unix

package command

import (
	"bufio"
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

// A child process of ssh, such as a proxy command, can outlive ssh and keep its stderr open. Closing the
// connection must not wait for that child. stderr is a pipe when the command's output is redacted.
func TestCloseDoesNotWaitForChildrenOfSSH(t *testing.T) {
	dir := t.TempDir()
	const script = "#!/bin/sh\nwhile [ -e \"$0\" ]; do sleep 0.1; done &\nprintf 'HTTP/1.1 200 OK\\r\\n'\nwait\n"
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	cli := &CLI{Err: new(bytes.Buffer)}
	conn, err := cli.startSSH("ssh://manager.invalid")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := bufio.NewReader(conn).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	if err := conn.Close(); err != nil {
		t.Error(err)
	}
}
