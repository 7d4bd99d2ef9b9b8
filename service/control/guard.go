package control

import (
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// guard makes the final check of a caller's transaction once its changes are known, and writes the audit log.
// Every request that changes the cluster passes through guard, whatever its endpoint.
func (c *Control) guard(tx *store.Tx) error {
	files := c.newFileAuthors(tx)
	if err := c.permit(tx, files); err != nil {
		return err
	}
	if err := c.audit(tx); err != nil {
		return err
	}
	return files.save(tx)
}

// Permit returns an error if the caller's role, the protection of a stack or a quota does not allow a transaction.
func (c *Control) Permit(tx *store.Tx) error { return c.permit(tx, c.newFileAuthors(tx)) }

func (c *Control) permit(tx *store.Tx, files *fileAuthors) error {
	if err := c.authorize(tx); err != nil {
		return err
	}
	if err := c.keepProtectedStacks(tx); err != nil {
		return err
	}
	if err := files.check(tx); err != nil {
		return err
	}
	return withinQuotas(tx)
}

// withinQuotas returns an error if a transaction would make a stack exceed its quota.
func withinQuotas(tx *store.Tx) error {
	if tx.Quotas.Len() == 0 {
		return nil
	}
	for was, is := range tx.Changed() {
		s, ok := is.(*api.Service)
		if !ok {
			continue
		}
		old, _ := was.(*api.Service)
		if err := orchestrator.WithinQuota(tx, old, s); err != nil {
			return err
		}
	}
	return nil
}
