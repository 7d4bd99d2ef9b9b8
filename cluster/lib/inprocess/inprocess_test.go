package inprocess

import (
	"errors"
	"io"
	"net/http"
	"testing"
	"time"
)

// TestAbortedAnswer checks that the in-process transport handles a handler that panics to abort its response.
// Normally only http.Server recovers from that panic.
func TestAbortedAnswer(t *testing.T) {
	for _, begun := range []bool{false, true} {
		client := http.Client{Transport: Transport{http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if begun {
				_, _ = io.WriteString(w, "half")
				w.(http.Flusher).Flush()
			}
			panic(http.ErrAbortHandler)
		})}}
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://shoal/", nil)
		if err != nil {
			t.Fatal(err)
		}
		response, err := client.Do(request)
		if !begun {
			if !errors.Is(err, errCutOff) {
				t.Errorf("without an answer, there should be an error: %v", err)
			}
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(response.Body)
		if string(text) != "half" || !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("half an answer should not look complete: %q, %v", text, err)
		}
		_ = response.Body.Close()
	}
}

// TestAnswerNobodyReads checks that a blocked handler, such as one that waits for the next log line, is
// canceled when its response is no longer read. The handler must not keep running for as long as the user
// stays connected.
func TestAnswerNobodyReads(t *testing.T) {
	left := make(chan struct{})
	client := http.Client{Transport: Transport{http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		<-r.Context().Done()
		close(left)
	})}}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://shoal/", nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	_ = response.Body.Close()
	select {
	case <-left:
	case <-time.After(10 * time.Second):
		t.Error("the handler goes on")
	}
}
