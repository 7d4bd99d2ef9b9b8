// Command probe is the application in the projects that package comparecompose generates.
package main

import (
	"fmt"
	"os"

	"github.com/shoal-cluster/shoal/internal/test/comparecompose/probe"
)

func main() {
	code, err := probe.Run(os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = max(code, 1)
	}
	os.Exit(code)
}
