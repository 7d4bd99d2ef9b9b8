package runner

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// TestMain lets the test binary stand in for the simulation.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "-dir" {
		if err := fakeChild(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	m.Run()
}

// fakeChild generates a story whose only action is the name of the theme, and behaves as that action says.
func fakeChild() error {
	flags := flag.NewFlagSet("child", flag.ExitOnError)
	dir := flags.String("dir", "", "")
	flags.Int64("now", 0, "")
	level := flags.String("log", "", "")
	seed := flags.Uint64("seed", 0, "")
	theme := flags.String("theme", "", "")
	file := flags.String("story", "", "")
	onlyPrint := flags.Bool("print", false, "")
	if err := flags.Parse(os.Args[1:]); err != nil {
		return err
	}
	if *theme == "unknown" {
		return fmt.Errorf("no theme %q", *theme)
	}
	result := story.Result{Story: fmt.Sprintf("seed %d\n%s\n", *seed, *theme)}
	if *file != "" {
		text, err := os.ReadFile(*file)
		if err != nil {
			return err
		}
		result.Story = string(text)
	}
	parsed, err := story.Parse(result.Story)
	if err != nil {
		return err
	}
	if !*onlyPrint {
		if err := fakeAction(parsed.Steps[0].Action, *dir); err != nil {
			return err
		}
		result.Values = describeProcess()
		result.Values["log"] = *level
	}
	return json.NewEncoder(os.NewFile(3, "result")).Encode(result)
}

func fakeAction(action, dir string) error {
	switch action {
	case "mount":
		fmt.Print("\x00\x00PB\x01\x02\x03\x04\x05\x06\x07\x08\x00\x00\x00\x06hello\n")
		return syscall.Mount("tmpfs", dir, "tmpfs", 0, "")
	case "panic":
		panic("broken invariant")
	case "spin":
		for count := 1; count != 0; count++ {
		}
	case "block":
		for {
			_ = syscall.Pause()
		}
	}
	return fmt.Errorf("no action %q", action)
}

func describeProcess() map[string]string {
	values := map[string]string{"pid": strconv.Itoa(os.Getpid()), "env": strings.Join(os.Environ(), "\n")}
	for _, kind := range []string{"mnt", "net", "pid", "uts"} {
		values["ns/"+kind], _ = os.Readlink("/proc/self/ns/" + kind)
	}
	mounts, _ := os.ReadFile("/proc/self/mountinfo")
	values["mounts"] = string(mounts)
	return values
}
