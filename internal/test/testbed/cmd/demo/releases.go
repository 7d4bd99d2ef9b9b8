package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
)

// exitRolledBack is the exit code of a deployment that has failed and was reverted.
const exitRolledBack = 2

// welcomePage is the app's page from the first update on.
const welcomePage = "Welcome! Orders: 1"

func (s *story) deploy(ctx context.Context) error {
	if err := s.chapter(ctx, "Deploy a Compose project", "The cluster builds the images, and issues a certificate for HTTPS."); err != nil {
		return err
	}
	if len(s.bed.Hosts()) < voters {
		if err := s.show(ctx, "shoal env set HA=false"); err != nil {
			return err
		}
	}
	if err := s.show(ctx, "cat compose.yaml", "shoal up", "shoal http ca >ca.pem"); err != nil {
		return err
	}
	if err := s.showPage(ctx, "Hello! Orders: 0"); err != nil {
		return err
	}
	return s.show(ctx, s.curl("/?order"))
}

func (s *story) update(ctx context.Context) error {
	if err := s.chapter(ctx, "Update it under load", "A new value replaces all web containers, while a client sends requests."); err != nil {
		return err
	}
	if err := s.underLoad(ctx, func() error { return s.show(ctx, "shoal env set GREETING=Welcome") }); err != nil {
		return err
	}
	return s.showPage(ctx, welcomePage)
}

func (s *story) crashingRelease(ctx context.Context) error {
	if err := s.chapter(ctx, "Deploy a release that crashes", "The old containers keep serving, and the deployment is reverted."); err != nil {
		return err
	}
	err := s.underLoad(ctx, func() error {
		err := s.show(ctx, "sed -i s/httpd/htpd/ web/Dockerfile && shoal up --quiet")
		if err == nil {
			return errors.New("the broken release was accepted")
		}
		if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != exitRolledBack {
			return fmt.Errorf("the broken release was not reverted: %w", err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.show(ctx, "sed -i s/htpd/httpd/ web/Dockerfile")
}

func (s *story) rollback(ctx context.Context) error {
	if err := s.chapter(ctx, "Undo a bad release", "This release runs, but its text is wrong."); err != nil {
		return err
	}
	if err := s.show(ctx, "shoal env set GREETING=Goodbye", s.curl("/"), "shoal stack rollback shop"); err != nil {
		return err
	}
	return s.showPage(ctx, welcomePage)
}
