package engine

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/containerd/errdefs/pkg/errhttp"
)

// imageTimes says how long the work on images takes. Faults can only interrupt work that takes time.
type imageTimes struct {
	pullLayer time.Duration
	loadLayer time.Duration
	buildStep time.Duration
}

// spendImageTime waits, unless the client goes away first.
func spendImageTime(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// imageProgress writes the stream of JSON messages that is the response to a pull, a load or a build.
type imageProgress struct {
	w          http.ResponseWriter
	hasStarted bool
}

func (p *imageProgress) send(message map[string]any) {
	if !p.hasStarted {
		p.w.Header().Set("Content-Type", "application/json")
		p.hasStarted = true
	}
	// A client that has gone away is noticed through the request's context.
	_ = json.NewEncoder(p.w).Encode(message)
	_ = http.NewResponseController(p.w).Flush()
}

func (p *imageProgress) status(id, text string) {
	p.send(map[string]any{"id": id, "status": text})
}

func (p *imageProgress) printf(format string, args ...any) {
	p.send(map[string]any{"stream": fmt.Sprintf(format, args...)})
}

// fail reports an error by the HTTP status or, if the status has already been sent, as the last message.
func (p *imageProgress) fail(err error) {
	if !p.hasStarted {
		writeImageError(p.w, err)
		return
	}
	p.send(map[string]any{"error": err.Error(), "errorDetail": map[string]string{"message": err.Error()}})
}

// writeImageError answers with the HTTP status for an error of package errdefs, and with status 500 for any other error.
func writeImageError(w http.ResponseWriter, err error) {
	writeError(w, errhttp.ToHTTP(err), "%v", err)
}
