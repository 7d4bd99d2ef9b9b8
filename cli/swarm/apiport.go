package swarm

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// apiPortTimeout is how long a manager may take to open the API port.
const apiPortTimeout = 10 * time.Second

func apiPortFlag() *flags.Flag {
	const usage = "TCP port on which all managers serve the API with TLS, usually " + command.DefaultAPIPort + "; 0 closes the port"
	return flags.Var("api-port", "", "port", usage, parseAPIPort)
}

// parseAPIPort returns the value of the cluster's label, which is empty for a closed port.
func parseAPIPort(text string) (string, error) {
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return "", errors.New("must be a number from 0 to 65535")
	}
	if port == 0 {
		return "", nil
	}
	return strconv.FormatUint(port, 10), nil
}

// showAPIPort waits until the manager has opened or closed the port, and prints the API's URL.
func showAPIPort(ctx context.Context, cli *command.CLI, port string) error {
	if strings.HasPrefix(cli.Host(), "tcp://") {
		return nil // The port of this connection may just have been closed.
	}
	began := time.Now()
	for range notify.NowAndEvery(ctx, command.PollEvery) {
		addr, err := cli.APIAddr(ctx)
		switch {
		case err != nil, port == "" && addr == "":
			return err
		case strings.HasSuffix(addr, ":"+port):
			_, err := fmt.Fprintf(cli.Out, "The API is at %s. Allow port %s/tcp in the managers' firewalls.\n", addr, port)
			return err
		case time.Since(began) < apiPortTimeout:
		case addr == "":
			return fmt.Errorf(`this manager cannot open port %s, and keeps trying: "ss -ltnp" there shows if another program uses the port`, port)
		default:
			return fmt.Errorf("this manager still serves the API at %s: its daemon was started with --api-addr, or the new port is in use", addr)
		}
	}
	return ctx.Err()
}
