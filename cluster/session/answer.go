package session

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/containerd/errdefs/pkg/errhttp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// inlineTimeout is the timeout for a method whose output is sent inside the session stream. The caller on the
// leader waits only a few seconds, and has no way to cancel the method.
const inlineTimeout = 10 * time.Second

// answerInline runs a method that the leader called, and sends its output inside the session stream.
func (c *Client) answerInline(ctx context.Context, call *call) {
	ctx, cancel := context.WithTimeout(ctx, inlineTimeout)
	defer cancel()
	a := nodeAnswer{ID: call.ID}
	out := &limitedBuffer{left: maxAnswer}
	err := unknownMethod(call.Method)
	if method := c.cfg.Methods[call.Method]; method != nil {
		err = method(ctx, call.Args, out)
	}
	if err == nil && !json.Valid(out.data) {
		err = fmt.Errorf("%s: the answer is not JSON", call.Method)
	}
	if err != nil {
		a.callStatus = callStatusOf(err)
	} else {
		a.Value = out.data
	}
	c.answered(a)
}

// limitedBuffer is a buffer of limited size.
type limitedBuffer struct {
	data []byte
	left int
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if b.left -= len(p); b.left < 0 {
		return 0, fmt.Errorf("the response is larger than %d bytes", maxAnswer)
	}
	b.data = append(b.data, p...)
	return len(p), nil
}

// answer runs a method that the leader called, and sends its output in a separate HTTP request. If the caller
// disconnects, the request ends and the method is canceled.
func (c *Client) answer(ctx context.Context, transport http.RoundTripper, base string, call *call) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	body, w := io.Pipe()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, base+PathCall+call.ID, body)
	if err != nil {
		return
	}
	req.Trailer = http.Header{errorTrailer: nil, api.ReasonHeader: nil}

	done := make(chan struct{})
	input, said := io.Pipe()
	go func() {
		defer close(done)
		out := &output{w: w}
		method, dialogue := c.cfg.Methods[call.Method], c.cfg.StreamMethods[call.Method]
		err := unknownMethod(call.Method)
		switch {
		case method != nil:
			err = method(ctx, call.Args, out)
		case dialogue != nil:
			err = dialogue(ctx, call.Args, input, out)
		}
		_ = input.Close() // further input is discarded
		if err == nil || out.begun {
			if err != nil {
				req.Trailer.Set(errorTrailer, err.Error())
				api.SetReasonHeader(req.Trailer, err)
			}
			_ = out.begin(callStatus{})
		} else {
			_ = out.begin(callStatusOf(err))
		}
		_ = w.Close()
	}()
	resp, err := transport.RoundTrip(req)
	if err == nil {
		if resp.StatusCode == http.StatusOK && c.cfg.StreamMethods[call.Method] != nil {
			_, err := io.Copy(said, resp.Body)
			_ = said.CloseWithError(err)
			// The response ends when the caller has received all output. Ending the request earlier would
			// truncate the output.
			_, _ = io.Copy(io.Discard, resp.Body)
		}
		_ = resp.Body.Close()
	}
	cancel()
	_ = said.Close()
	_ = body.Close() // unblocks a method that is still writing
	<-done
}

func callStatusOf(err error) callStatus {
	return callStatus{Error: err.Error(), Status: errhttp.ToHTTP(err), Reason: api.ErrorReason(err)}
}

func unknownMethod(method string) error {
	err := fmt.Errorf("this node does not know the method %q", method)
	return api.WithReason(err, api.Reason{Code: api.ReasonUnknownMethod, Name: method})
}

// output is a writer that sends the call's status line before the first byte of the method's output.
type output struct {
	w     io.Writer
	begun bool
}

func (o *output) begin(v callStatus) error {
	if o.begun {
		return nil
	}
	o.begun = true
	line, err := json.Marshal(v)
	if err != nil {
		return err
	}
	_, err = io.Copy(o.w, bytes.NewReader(append(line, '\n')))
	return err
}

func (o *output) Write(p []byte) (int, error) {
	if err := o.begin(callStatus{}); err != nil {
		return 0, err
	}
	return o.w.Write(p)
}
