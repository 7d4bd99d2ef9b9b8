package testbed

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// These are the paths at which a host's engine finds the reexec library and command.
const (
	reexecLibrary = "/run/testbed-reexec.so"
	reexecCommand = "/run/testbed-reexec"
)

// reexecSource is the C source of a library that the dynamic linker loads before a program's own code, if
// LD_AUDIT names it. If the program is a Docker engine that has re-executed itself for a small job, the
// library runs the testbed's command instead. In all other programs, it returns version 0, which makes the
// linker unload it. The library makes its system call directly, so it needs neither headers nor libc. A
// second copy of libc would cost each program a millisecond.
const reexecSource = `
static int is(const char *a, const char *b)
{
	while (*a && *a == *b)
		a++, b++;
	return *a == *b;
}

__attribute__((constructor)) void start(int argc, char **argv, char **env)
{
	long execve = 59;
	if (argc > 0 && (is(argv[0], "set-ipv6") || is(argv[0], "setup-resolver") || is(argv[0], "libnetwork-setkey")))
		__asm__ volatile("syscall" : "+a"(execve) : "D"("` + reexecCommand + `"), "S"(argv), "d"(env) : "rcx", "r11", "memory");
}

unsigned la_version(unsigned version) { return 0; }
`

// reexec holds the library and the command that save Docker engines from re-executing their own binary for
// small jobs.
type reexec struct{ library, command []byte }

// buildReexec builds the reexec library and command. It needs a C compiler and an amd64 processor. source is
// a directory in the module.
func buildReexec(ctx context.Context, source string) (*reexec, error) {
	temp, err := os.MkdirTemp("", "shoal-reexec-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(temp)
	library, command := filepath.Join(temp, "library"), filepath.Join(temp, "command")
	cc := exec.CommandContext(ctx, "cc", "-shared", "-fPIC", "-nostdlib", "-o", library, "-x", "c", "-")
	cc.Stdin = strings.NewReader(reexecSource)
	if out, err := cc.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("compile the library: %w\n%s", err, out)
	}
	if err := goBuild(ctx, source, command, "github.com/shoal-cluster/shoal/internal/test/testbed/cmd/reexec"); err != nil {
		return nil, err
	}
	var r reexec
	if r.library, err = os.ReadFile(library); err != nil {
		return nil, err
	}
	r.command, err = os.ReadFile(command)
	return &r, err
}

// install writes the reexec files for the host's engine, unless they already exist. A container of the
// previous engine may still be running the command.
func (r *reexec) install(h *Host) error {
	if _, err := os.Stat(h.file(reexecCommand)); err == nil {
		return nil
	}
	if err := os.WriteFile(h.file(reexecLibrary), r.library, 0o755); err != nil {
		return err
	}
	return os.WriteFile(h.file(reexecCommand), r.command, 0o755)
}
