package docker

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/task/breaker"
)

// engineError is an error from the Docker engine, with a message for users and an error category.
type engineError struct {
	text string
	kind error
}

func (e *engineError) Error() string { return e.text }
func (e *engineError) Unwrap() error { return e.kind }

// kinds lists the categories of engine errors that callers distinguish.
var kinds = []error{
	errdefs.ErrNotFound, errdefs.ErrConflict, errdefs.ErrPermissionDenied,
	errdefs.ErrInvalidArgument, errdefs.ErrUnavailable,
}

// translateError converts an error from the Docker client to an engineError. It sets the category to
// unavailable if the engine could not be reached. It also shortens the message to one line, without the
// prefixes that the engine, the container runtime and the client add.
func translateError(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	e := &engineError{text: causeOf(err), kind: errdefs.ErrUnknown}
	for _, kind := range kinds {
		if errors.Is(err, kind) {
			e.kind = kind
			break
		}
	}
	if lostEngine(err) {
		e.kind = errdefs.ErrUnavailable
	}
	return e
}

// causeOf returns the message for an error from the Docker client.
func causeOf(err error) string {
	if errors.Is(err, breaker.ErrHung) {
		return breaker.ErrHung.Error()
	}
	return oneLine(err.Error())
}

// lostEngine reports whether an error means that the engine did not answer.
func lostEngine(err error) bool {
	var network *net.OpError
	text := err.Error()
	return client.IsErrConnectionFailed(err) || errors.As(err, &network) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		// The engine was replaced by one with another API version; the next connection
		// negotiates again.
		strings.Contains(text, "client version") && (strings.Contains(text, "is too old") || strings.Contains(text, "is too new"))
}

// wrapping matches the prefixes that engines and container runtimes put before the actual cause in an error message.
var wrapping = lazyregexp.New(`^(?:` + strings.Join([]string{
	`Error response from daemon: `, `Error: `,
	`failed to create shim(?: task)?: `, `failed to create task for container: `, `failed to start shim: `,
	`OCI runtime (?:create|start) failed: `, `(?:runc|crun) (?:create|start) failed: `,
	`container_linux\.go:\d+: `, `starting container process caused: `, `unable to start container process: `,
	`error during container init: `, `process_linux\.go:\d+: `,
	// These prefixes come from containerd's image store, whose errors repeat the image name at each step.
	`failed to resolve (?:image|reference "[^"]*"): `, `failed to do request: `, `failed to copy: `, `httpReadSeeker: `, `failed open: `,
}, `|`) + `)`)

// request matches the HTTP method and URL that net/http includes in the error of a failed request.
var request = lazyregexp.New(`\b(?:Get|Head|Post|Put|Delete) "?[a-z]+://[^ ]*: `)

// longID matches full container and endpoint IDs in error messages, so that they can be shortened. It does
// not match image digests, which are useless when shortened.
var longID = lazyregexp.New(`(^|[^0-9a-z:])([0-9a-f]{12})[0-9a-f]{52}\b`)

// oneLine reduces an engine's error message to its cause, on a single line.
func oneLine(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	for {
		cut := wrapping().ReplaceAllString(text, "")
		if cut == text {
			break
		}
		text = cut
	}
	text = longID().ReplaceAllString(text, "$1$2")
	text = strings.TrimSuffix(request().ReplaceAllString(text, ""), ": unknown")
	return noDriver().ReplaceAllString(text, "$0 (the node's kernel lacks the $1 driver: \"modprobe $1\" loads it where it is a module)")
}

// noDriver matches the engine's error when the kernel cannot create an interface.
var noDriver = lazyregexp.New(`failed to create the (\w+) port: operation not supported$`)
