package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"math"
	"net"
	"path"
	"slices"
	"strings"

	"github.com/go-zookeeper/zk"
)

// Nodes below spark.deploy.zookeeper.dir.
const (
	entriesNode  = "/master_status"
	electionNode = "/leader_election"
	// fenceNode wins Spark's election, because Curator's LeaderLatch sorts by the text after "latch-". The current
	// leader does not notice it.
	fenceNode = electionNode + "/raftmaster-latch-"
)

// openACL is the ACL that Spark gives its nodes.
var openACL = zk.WorldACL(zk.PermAll)

// zooKeeper is the store of the recovery mode ZOOKEEPER.
type zooKeeper struct {
	conn     *zk.Conn
	url, dir string
	root     string // dir below the URL's chroot suffix
}

// dialZooKeeper connects without credentials, and checks that Spark's nodes exist and may be changed.
func dialZooKeeper(ctx context.Context, url, dir string) (sparkStore, error) {
	list, chroot, _ := strings.Cut(url, "/")
	z := &zooKeeper{url: url, dir: dir}
	z.root = path.Join("/", chroot, z.dir)
	// Unlike Spark's client, this one fails if any one name does not resolve.
	servers := strings.Split(strings.ReplaceAll(list, " ", ""), ",")
	resolved := slices.DeleteFunc(zk.FormatServers(servers), func(server string) bool {
		host, _, _ := net.SplitHostPort(server)
		_, err := net.DefaultResolver.LookupHost(ctx, host)
		return err != nil
	})
	if len(resolved) > 0 {
		servers = resolved
	}
	conn, _, err := zk.Connect(servers, askTimeout, zk.WithLogger(log.New(io.Discard, "", 0)))
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", z, err)
	}
	z.conn = conn
	// Requests have no timeout while the client waits for a ZooKeeper session.
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, z.close)()
	if err := z.checkRights(entriesNode); err != nil {
		z.close()
		return nil, err
	}
	// ZooKeeper deletes the election's node while no master runs.
	if err := ignore(z.checkRights(electionNode), zk.ErrNoNode); err != nil {
		z.close()
		return nil, err
	}
	return z, nil
}

// checkRights creates and deletes a child of a node, in a transaction whose last step must fail.
func (z *zooKeeper) checkRights(node string) error {
	child := z.root + node + "/raftmaster-check"
	_, err := z.conn.Multi(&zk.CreateRequest{Path: child, Acl: openACL}, &zk.DeleteRequest{Path: child, Version: -1},
		&zk.CheckVersionRequest{Path: z.root + node, Version: math.MaxInt32})
	return z.wrap("check access to", node, ignore(err, zk.ErrBadVersion))
}

func (z *zooKeeper) wrap(operation, node string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %s in ZooKeeper %s: %w", operation, z.dir+node, z.url, err)
}

func ignore(err, expected error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}

func (z *zooKeeper) create(node string, value []byte) error {
	_, err := z.conn.Create(z.root+node, value, zk.FlagPersistent, openACL)
	return z.wrap("create", node, ignore(err, zk.ErrNodeExists))
}

func (z *zooKeeper) remove(key string) error { return z.delete(entriesNode + "/" + key) }

func (z *zooKeeper) delete(node string) error {
	return z.wrap("delete", node, ignore(z.conn.Delete(z.root+node, -1), zk.ErrNoNode))
}

func (z *zooKeeper) String() string { return "ZooKeeper " + z.url }

func (z *zooKeeper) keys() ([]string, error) {
	keys, _, err := z.conn.Children(z.root + entriesNode)
	return keys, z.wrap("list", entriesNode, err)
}

func (z *zooKeeper) fence() error {
	if err := z.create(electionNode, nil); err != nil {
		return err
	}
	return z.create(fenceNode, nil)
}

func (z *zooKeeper) clear() error {
	keys, err := z.keys()
	if err != nil {
		return err
	}
	for _, key := range keys {
		if err := z.remove(key); err != nil {
			return err
		}
	}
	return nil
}

func (z *zooKeeper) fill(entries map[string][]byte) error {
	for key, value := range entries {
		if err := z.create(entriesNode+"/"+key, value); err != nil {
			return err
		}
	}
	return z.delete(fenceNode)
}

func (z *zooKeeper) close() { z.conn.Close() }
