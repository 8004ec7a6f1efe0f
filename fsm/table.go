package fsm

import (
	"encoding/binary"
	"strings"

	"github.com/tidwall/btree"
)

// treeDegree gives nodes of 7 to 15 entries. A write copies every node on its path, so small nodes are cheaper.
const treeDegree = 8

// table is a copy-on-write B-tree. Readers use tree, which never changes; txn is the writer's private copy while
// commands are applied. The zero value is an empty table.
type table[T any] struct {
	tree btree.Map[tableKey, T]
	txn  *btree.Map[tableKey, T]
}

// latest returns the tree including the changes of the open transaction.
func (t *table[T]) latest() *btree.Map[tableKey, T] {
	if t.txn != nil {
		return t.txn
	}
	return &t.tree
}

func (t *table[T]) get(k tableKey) (T, bool) { return t.latest().Get(k) }

func (t *table[T]) set(k tableKey, v T) {
	t.begin()
	t.txn.Set(k, v)
}

func (t *table[T]) del(k tableKey) {
	t.begin()
	t.txn.Delete(k)
}

func (t *table[T]) begin() {
	switch {
	case t.txn != nil:
	case t.tree.Len() == 0:
		t.txn = btree.NewMap[tableKey, T](treeDegree)
	default:
		head := t.tree // Copy writes to its receiver, and other goroutines may be reading the tree
		t.txn = head.Copy()
	}
}

// commit ends the transaction and makes its changes visible to scan, cursor and len.
func (t *table[T]) commit() {
	if t.txn != nil {
		t.tree = *t.txn
		t.txn = nil
	}
}

// len returns the number of committed entries.
func (t *table[T]) len() int { return t.tree.Len() }

// collect returns the values under a prefix in key order, including changes of the open transaction. Unlike during
// scan, the caller may write to the table while using the result.
func (t *table[T]) collect(prefix tableKey) []T {
	var out []T
	ascend(t.latest(), prefix, func(v T) bool {
		out = append(out, v)
		return true
	})
	return out
}

// scan visits the committed values under a prefix in key order until fn returns false.
func (t *table[T]) scan(prefix tableKey, fn func(T) bool) { ascend(&t.tree, prefix, fn) }

// cursor returns a function that yields the committed values in key order and then the zero value.
func (t *table[T]) cursor() func() T {
	i, more := t.tree.Iter(), true
	return func() (v T) {
		more = more && i.Next()
		if more {
			v = i.Value()
		}
		return v
	}
}

func ascend[T any](tree *btree.Map[tableKey, T], prefix tableKey, fn func(T) bool) {
	tree.Ascend(prefix, func(k tableKey, v T) bool { return strings.HasPrefix(string(k), string(prefix)) && fn(v) })
}

// tableKey orders entries bytewise. NUL separates the parts of a key, since validated ids never contain it. Numbers are
// big-endian, so key order is numeric order.
type tableKey string

// anyKey is the prefix of every key.
const anyKey tableKey = ""

func idKey(id string) tableKey { return tableKey(id) }

func numberKey(n uint64) tableKey {
	return tableKey(binary.BigEndian.AppendUint64(make([]byte, 0, 8), n))
}

func addressKey(a Address) tableKey {
	return pairKey(a.Host, string(binary.BigEndian.AppendUint16(make([]byte, 0, 2), uint16(a.Port))))
}

// pairKey joins two parts. With an empty id it is the prefix of all keys with that first part.
func pairKey(prefix, id string) tableKey { return tableKey(prefix + "\x00" + id) }

func hostKey(host, id string) tableKey { return pairKey(strings.ToLower(host), id) }

func executorKey(k ExecutorKey) tableKey {
	return pairKey(k.AppID, string(binary.BigEndian.AppendUint32(make([]byte, 0, 4), uint32(k.ExecID))))
}

func workerExecutorKey(workerID string, k ExecutorKey) tableKey {
	return pairKey(workerID, string(executorKey(k)))
}

func removedKey(appID string, seq uint64) tableKey { return pairKey(appID, string(numberKey(seq))) }

// freeKey sorts like the default selection policy: most free cores first, ties by descending id (B-177). All bytes are
// inverted, and 0xff, the inverse of NUL, terminates the id.
func freeKey(w *Worker) tableKey {
	const sign = 1 << 63 // flipping it sorts negative numbers before the others
	k := binary.BigEndian.AppendUint64(make([]byte, 0, 9+MaxIDBytes), ^(uint64(w.CoresFree()) ^ sign))
	for i := range len(w.ID) {
		k = append(k, ^w.ID[i])
	}
	return tableKey(append(k, 0xff))
}
