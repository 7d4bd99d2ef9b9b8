package facts

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/policy/report"
)

// maxReport limits the size of a vulnerability scanner's response. It is large because reports describe each
// finding in detail.
const maxReport = 32 << 20

// Scan requests a report about an image from a vulnerability scanner. docs/reference/policies.md describes the request.
func (*Source) Scan(ctx context.Context, address, image, digest string) (*api.ScanReport, error) {
	body, err := json.Marshal(struct {
		Image  string `json:"image"`
		Digest string `json:"digest"`
	}{image, digest})
	if err != nil {
		return nil, err
	}
	return requestReport(ctx, address, http.Header{"Content-Type": {"application/json"}}, bytes.NewReader(body))
}

// ScanArchive is Scan for an image that is in no registry. It sends the image itself.
func (*Source) ScanArchive(ctx context.Context, address, image, id string, archive io.Reader) (*api.ScanReport, error) {
	header := http.Header{"Content-Type": {"application/x-tar"}, "Shoal-Image": {image}, "Shoal-Image-Id": {id}}
	return requestReport(ctx, address, header, io.NopCloser(archive))
}

func requestReport(ctx context.Context, address string, header http.Header, body io.Reader) (*api.ScanReport, error) {
	host := address
	if u, err := url.Parse(address); err == nil {
		host = u.Host // Show only the host in errors, because the rest of the URL may contain a password.
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, address, body)
	if err != nil {
		return nil, fmt.Errorf("scanner %s: invalid address", host)
	}
	r.Header = header
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		if ctx.Err() != nil {
			return nil, fmt.Errorf("scanner %s did not answer in time", host)
		}
		var failed *url.Error
		if errors.As(err, &failed) {
			err = failed.Err
		}
		return nil, fmt.Errorf("scanner %s: %w", host, err)
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("scanner %s answered %s", host, answer.Status)
	}
	text, err := io.ReadAll(io.LimitReader(answer.Body, maxReport+1))
	switch {
	case ctx.Err() != nil:
		return nil, fmt.Errorf("scanner %s did not answer in time", host)
	case err != nil:
		return nil, fmt.Errorf("scanner %s: %w", host, err)
	case len(text) > maxReport:
		return nil, fmt.Errorf("scanner %s: the report has more than %d MiB", host, maxReport>>20)
	}
	out, err := report.Read(text)
	if err != nil {
		return nil, fmt.Errorf("scanner %s: %w", host, err)
	}
	return out, nil
}
