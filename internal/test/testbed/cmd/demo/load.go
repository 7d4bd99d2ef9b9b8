package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	requestInterval = 50 * time.Millisecond
	requestTimeout  = 10 * time.Second
)

// underLoad runs an action while the client sends HTTPS requests to the hosts in turn, and prints how many have
// failed. Each request waits for the previous response, so the load adapts to a slow machine.
func (s *story) underLoad(ctx context.Context, action func() error) error {
	client, err := s.httpsClient()
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()
	done := make(chan error, 1)
	go func() { done <- action() }()

	failed := 0
	tick := time.NewTicker(requestInterval)
	defer tick.Stop()
	for sent := 0; ; sent++ {
		select {
		case <-tick.C:
		case err := <-done:
			s.printf("   %s\n\n", s.paint(bold, fmt.Sprintf("%d HTTPS requests meanwhile, %d failed", sent, failed)))
			return err
		}
		if err := getPage(ctx, client, s.bed.Host(sent%len(s.bed.Hosts()))); err != nil {
			failed++
		}
	}
}

// httpsClient returns a client that trusts the cluster's certificate authority.
func (s *story) httpsClient() (*http.Client, error) {
	pem, err := os.ReadFile(filepath.Join(s.folder(), "ca.pem"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	transport := &http.Transport{DialContext: s.bed.Client().Dial, TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: domain}}
	return &http.Client{Transport: transport, Timeout: requestTimeout}, nil
}

func getPage(ctx context.Context, client *http.Client, h *testbed.Host) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+h.IP.String(), nil)
	if err != nil {
		return err
	}
	request.Host = domain
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, response.Body)
	if response.StatusCode != http.StatusOK {
		err = errors.New(response.Status)
	}
	return errors.Join(err, response.Body.Close())
}
