package target

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"strings"
	"unicode"
)

type deleteRequest struct {
	XMLName xml.Name    `xml:"http://s3.amazonaws.com/doc/2006-03-01/ Delete"`
	Objects []deleteKey `xml:"Object"`
}

type deleteKey struct{ Key string }

type deleteResult struct {
	XMLName xml.Name                              `xml:"DeleteResult"`
	Errors  []struct{ Key, Code, Message string } `xml:"Error"`
}

// deleteBatch sends a DeleteObjects request. It does not use the quiet mode, in which a server may send an empty
// body, because that looks like the answer of a server that has ignored the request.
func (s *s3) deleteBatch(ctx context.Context, names []string) error {
	var request deleteRequest
	for _, name := range names {
		key := path.Join(s.prefix, name)
		if strings.ContainsFunc(key, func(r rune) bool { return !unicode.IsPrint(r) }) {
			return errNoBatch // the encoder replaces the characters that XML forbids, which would name another object
		}
		request.Objects = append(request.Objects, deleteKey{key})
	}
	body, err := xml.Marshal(request)
	if err != nil {
		return err
	}
	resp, err := s.do(ctx, http.MethodPost, "", url.Values{"delete": {""}}, http.Header{"Content-Type": {"application/xml"}}, body)
	if errors.As(err, new(*s3Error)) && !errors.As(err, new(transient)) {
		// Servers without DeleteObjects refuse it in different ways: Google Cloud Storage with 400, others with 405
		// or 501. If the refusal has another cause, the first single request reports that cause.
		return errNoBatch
	}
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, maxListPage))
	if err != nil {
		return transient{err}
	}
	return s.deleteFailure(answer)
}

// deleteFailure returns the error in an answer to DeleteObjects, which has status 200 even if no object was removed.
// The error is transient only if a retry can remove all remaining objects.
func (s *s3) deleteFailure(answer []byte) error {
	var result deleteResult
	if xml.Unmarshal(answer, &result) != nil {
		var whole s3Error
		if xml.Unmarshal(answer, &whole) == nil && isTransientCode(whole.Code) {
			return transient{&whole}
		}
		return errNoBatch
	}
	var retry error
	for _, failed := range result.Errors {
		if failed.Code == "NoSuchKey" {
			continue
		}
		cause := &s3Error{Code: failed.Code, Message: failed.Message, status: http.StatusOK}
		err := fmt.Errorf("remove %.200q: %w", strings.TrimPrefix(failed.Key, s.folder(".")), cause)
		if !isTransientCode(failed.Code) {
			return err
		}
		retry = transient{err}
	}
	return retry
}

// isTransientCode reports whether an error that has no HTTP status of its own is worth a retry.
func isTransientCode(code string) bool {
	switch code {
	case "InternalError", "ServiceUnavailable", "SlowDown", "RequestTimeout", "OperationAborted":
		return true
	}
	return false
}
