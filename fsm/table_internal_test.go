package fsm

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Committed versions of a table never change while later transactions grow and shrink a multi-level tree. The clusters
// of the property tests are too small to split and merge nodes.
func TestCommittedTablesAreImmutable(t *testing.T) {
	type version struct {
		table table[int]
		want  map[tableKey]int
	}
	random := rand.New(rand.NewPCG(1, 2))
	versions := []version{{table[int]{}, map[tableKey]int{}}}
	for round := range 120 {
		next := versions[len(versions)-1]
		next.want = maps.Clone(next.want)
		growing := round/30%2 == 0
		for i := range 300 {
			k := executorKey(ExecutorKey{AppID: strconv.Itoa(random.IntN(12)), ExecID: random.IntN(200)})
			if growing == (random.IntN(20) > 0) {
				next.table.set(k, round*300+i+1)
				next.want[k] = round*300 + i + 1
			} else {
				next.table.del(k)
				delete(next.want, k)
			}
		}
		if round%4 != 0 {
			next.table.commit()
			versions = append(versions, next)
		}
	}
	for n, v := range versions {
		var ofOne []int // values of application 1, not 10 or 11
		cursor := v.table.cursor()
		for _, k := range slices.Sorted(maps.Keys(v.want)) {
			got, _ := v.table.get(k)
			inOrder := cursor()
			require.Equal(t, v.want[k], got, "version %d, key %q", n, k)
			require.Equal(t, got, inOrder, "version %d, key %q", n, k)
			if strings.HasPrefix(string(k), "1\x00") {
				ofOne = append(ofOne, got)
			}
		}
		end, after := cursor(), cursor()
		require.Zero(t, end, "version %d", n)
		require.Zero(t, after, "version %d", n)
		require.Equal(t, len(v.want), v.table.len(), "version %d", n)
		require.Equal(t, ofOne, v.table.collect(pairKey("1", "")), "version %d", n)
	}
}
