package fsm

import (
	"container/heap"
	"slices"
)

// amounts holds a quantity of each resource: cores, MiB, and then the custom resources in the order of capacity.names.
type amounts []int

const (
	coresAt = iota
	memoryAt
	firstCustomAt
)

// add adds n times b to a.
func (a amounts) add(b amounts, n int) {
	for i := range a {
		a[i] += n * b[i]
	}
}

// covers reports whether a has at least as much as need of each resource from the given position on.
func (a amounts) covers(need amounts, from int) bool {
	for i := from; i < len(a); i++ {
		if a[i] < need[i] {
			return false
		}
	}
	return true
}

// capacity is the part of the cluster that is divided into shares: the resources of the ALIVE workers, less those set
// aside for drivers. It also decides which custom resources the amounts of a pass have, and in which order.
type capacity struct {
	names []string // the custom resources that somebody asks for, sorted
	total amounts
}

func divideUp(a, b int) int { return (a + b - 1) / b }

func (c *capacity) amountsOf(cores, memoryMB int, custom func(name string) int) amounts {
	a := make(amounts, firstCustomAt+len(c.names))
	a[coresAt] = cores
	a[memoryAt] = memoryMB
	for i, name := range c.names {
		a[firstCustomAt+i] = custom(name)
	}
	return a
}

func (c *capacity) ofTally(t tally) amounts {
	return c.amountsOf(t.cores, t.memoryMB, func(name string) int { return t.custom[name] })
}

func (c *capacity) ofDemand(d Demand) amounts {
	return c.amountsOf(d.Cores, d.MemoryMB, func(name string) int {
		for _, r := range d.Resources {
			if r.Name == name {
				return r.Amount
			}
		}
		return 0
	})
}

func (c *capacity) ofExecutor(e *Executor) amounts {
	return c.amountsOf(e.BookedCores(), e.MemoryMB, func(name string) int { return len(addressesOf(e.Resources, name)) })
}

// shareNode is the cluster, a user, an application or one of its profiles in the tree along which shares are divided.
type shareNode struct {
	order   int // position in the queue
	granted amounts
	// dominant and cores are those of granted, for comparisons.
	dominant, cores int
	open            shareHeap // the children that may take more
	tenant          *tenant   // set for a profile
	equalPart       int       // the fraction of the cluster that it gets if all others want theirs
}

// shareHeap yields the node with the smallest dominant share. A tie goes to the earlier one, so that a newcomer does
// not displace an application that has as good a case.
type shareHeap []*shareNode

func (h shareHeap) Len() int      { return len(h) }
func (h shareHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *shareHeap) Push(x any)   { *h = append(*h, x.(*shareNode)) }

func (h *shareHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

func (h shareHeap) Less(i, j int) bool {
	a, b := h[i], h[j]
	if a.dominant != b.dominant {
		return a.dominant < b.dominant
	}
	if a.cores != b.cores {
		return a.cores < b.cores
	}
	return a.order < b.order
}

// divider computes shares by dominant resource fairness (Ghodsi et al., NSDI 2011). It starts from an empty cluster.
// Again and again it picks the user with the smallest dominant share, that user's application with the smallest, and
// that application's profile with the smallest, and gives the profile another executor.
//
// Shares therefore depend on demands and not on where executors run. That is why reclaims settle.
type divider struct {
	*capacity
	left  amounts
	given amounts // by the last call of grow
	unit  amounts // the fraction of the cluster that one of each resource is, times unitScale
}

// Fractions of the cluster are in fixed point, with wholeCluster for 1.
const (
	wholeCluster = 1 << 30
	unitScale    = 1 << 32
)

// fraction returns the part of the cluster that an amount of the resource at position i is, at most all of it.
func (d *divider) fraction(amount, i int) int { return min(amount, d.total[i]) * d.unit[i] / unitScale }

// dominant returns the largest fraction of any resource.
func (d *divider) dominant(a amounts) int {
	largest := 0
	for i, amount := range a {
		largest = max(largest, d.fraction(amount, i))
	}
	return largest
}

// divideShares sets the share of each tenant. They must be in queue order, those of one application together.
func divideShares(c *capacity, tenants []*tenant) {
	d := &divider{capacity: c, left: slices.Clone(c.total), given: make(amounts, len(c.total))}
	for _, total := range c.total {
		d.unit = append(d.unit, wholeCluster*unitScale/max(total, 1))
	}
	root := d.newNode(0)
	users := map[string]*shareNode{}
	var app *shareNode
	for i, t := range tenants {
		user := users[t.member.app.SharingUser()]
		if user == nil {
			user = d.newNode(i)
			users[t.member.app.SharingUser()] = user
			heap.Push(&root.open, user)
		}
		profile := d.newNode(i)
		profile.tenant = t
		if len(t.member.tenants) == 1 {
			heap.Push(&user.open, profile) // it stands for its application
			continue
		}
		if t.profile == 0 {
			app = d.newNode(i)
			heap.Push(&user.open, app)
		}
		heap.Push(&app.open, profile)
	}
	root.splitEqually(wholeCluster)
	for d.step(root, 1) {
	}
}

// splitEqually sets equalPart for n and the nodes below it.
func (n *shareNode) splitEqually(fraction int) {
	n.equalPart = fraction
	for _, child := range n.open {
		child.splitEqually(fraction / len(n.open))
	}
}

func (d *divider) newNode(order int) *shareNode {
	return &shareNode{order: order, granted: make(amounts, len(d.total))}
}

// step increases the smallest share below n. It returns false if none of them can grow. What is left of the cluster
// still has to be split in as many parts as ways says before it reaches n.
func (d *divider) step(n *shareNode, ways int) bool {
	if n.tenant != nil && !d.grow(n, ways) {
		return false
	}
	if n.tenant == nil && !d.stepChild(n, ways) {
		return false
	}
	n.granted.add(d.given, 1)
	n.dominant = d.dominant(n.granted)
	n.cores = n.granted[coresAt]
	return true
}

func (d *divider) stepChild(n *shareNode, ways int) bool {
	for len(n.open) > 0 {
		if d.step(n.open[0], ways*len(n.open)) {
			heap.Fix(&n.open, 0)
			return true
		}
		heap.Pop(&n.open)
	}
	return false
}

// grow increases a tenant's share, or returns false if it wants no more or nothing more fits.
func (d *divider) grow(n *shareNode, ways int) bool {
	t := n.tenant
	wanted := min(t.demand-t.share, t.member.app.RequestedCores-t.member.share, d.left[coresAt])
	wanted -= wanted % t.need.Cores
	steps := min(divideUp(wanted, t.usualCores), d.certainSteps(n, ways))
	for ; steps > 0; steps /= 2 {
		cores := min(steps*t.usualCores, wanted) // the last executor without a fixed size may be smaller
		clear(d.given)
		d.given.add(t.size, steps)
		d.given[coresAt] = cores
		if d.left.covers(d.given, coresAt) {
			d.left.add(d.given, -1)
			t.share += cores
			t.member.share += cores
			t.member.shareMemoryMB += d.given[memoryAt]
			return true
		}
	}
	return false
}

// certainSteps returns how many executors the tenant with the smallest share can take at once: those that it would get
// in any case, because they are within its equal part of the cluster or of what is left. The cost thus hardly depends
// on the cluster's size.
func (d *divider) certainSteps(n *shareNode, ways int) int {
	t := n.tenant
	if t.share == 0 {
		return 1 // so that another's first executor still fits, however large it is
	}
	const finest = wholeCluster / 1024 // bounds the number of calls while one resource is nearly used up
	left := wholeCluster
	perExecutor := max(d.fraction(t.usualCores, coresAt), 1)
	for i, amount := range t.size {
		if amount > 0 {
			left = min(left, d.fraction(d.left[i], i))
			perExecutor = max(perExecutor, d.fraction(amount, i))
		}
	}
	certain := max(max(left, finest)/ways, n.equalPart-n.dominant)
	return max(certain/perExecutor, 1)
}
