package recovery

import (
	"context"

	"raftmaster/cluster/ops/migrate"
	"raftmaster/cmd/raftctl/internal/ctl"
)

func (o *migrateOptions) runBack(ctx context.Context, f ctl.ChangeFlags) error {
	// The store is never taken from Spark's settings: with ROCKSDB or a codec, those would not read what is written.
	store := o.cfg.Store
	switch {
	case !o.back || o.from != "":
		return ctl.ExitUsage.Errorf("--cancel requires --back, which excludes --from")
	case !o.cancel && (store.Dir == "") == (store.ZooKeeperURL == ""):
		return ctl.ExitUsage.Errorf("--back requires either --recovery-dir or --zookeeper")
	}
	cfg, err := o.config()
	if err != nil {
		return err
	}
	if !o.storeGiven() {
		cfg.Store = migrate.Store{}
	}
	if o.env.Getenv("SPARK_HOME") != "" || o.env.Getenv("SPARK_CONF_DIR") != "" {
		cfg.SparkProperties = func(options string) (map[string]string, error) {
			return o.masterProperties(nil, "SPARK_MASTER_OPTS="+options)
		}
	}
	m, err := migrate.CheckBack(ctx, cfg, o.cancel)
	if err != nil {
		return err
	}
	if o.cancel {
		return o.perform(ctx, f, m, "cancel the handover to Spark's master", func(t *ctl.Table) {
			t.Linef("canceled the handover")
			t.Notef("next: raftctl status shows the takeover")
		})
	}
	return o.perform(ctx, f, m, "hand the cluster over to Spark's master", func(t *ctl.Table) {
		t.Linef("moved %s to Spark's master", moved(&m.Report))
		t.Notef("next: stop the raftmaster servers and move their data directories aside")
	})
}
