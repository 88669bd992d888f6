/** The CSS that each picture embeds, on one line. It follows the reader's light or dark theme. */
export const STYLE = `
:root {
  --ink: #18212b; --dim: #5a6672; --line: #dfe3e8; --card: #ffffff; --bad: #b3270b;
  --k-craq: #0063a6; --k-chain: #2a8fd0; --k-raft: #6a55b8; --k-primary: #4f6d8f; --k-etcd: #b87400;
  --k-zookeeper: #a8477f; --k-jetstream: #00795a; --k-redis: #c24a00; --k-other: #77808c;
}
@media screen and (prefers-color-scheme: dark) {
  :root {
    --ink: #e7ecf2; --dim: #9eabb9; --line: #2d3743; --card: #171e27; --bad: #ff8a68;
    --k-craq: #5db2f5; --k-chain: #9bd3fb; --k-raft: #b3a2f5; --k-primary: #a5bfdc; --k-etcd: #ecb23c;
    --k-zookeeper: #e591c0; --k-jetstream: #3ccb9c; --k-redis: #ff8a50; --k-other: #8d98a6;
  }
}
.k-craq { --c: var(--k-craq); }
.k-chain { --c: var(--k-chain); }
.k-raft { --c: var(--k-raft); }
.k-primary { --c: var(--k-primary); }
.k-etcd { --c: var(--k-etcd); }
.k-zookeeper { --c: var(--k-zookeeper); }
.k-jetstream { --c: var(--k-jetstream); }
.k-redis { --c: var(--k-redis); }
.k-other { --c: var(--k-other); }
.chart text {
  font-family: system-ui, -apple-system, "Segoe UI", "Helvetica Neue", "Liberation Sans", Arial, sans-serif;
  font-size: 12px; fill: var(--dim);
}
.chart .grid { stroke: var(--line); stroke-width: 1; }
.chart .base { stroke: var(--dim); stroke-width: 1; }
.chart .line { fill: none; stroke: var(--c); stroke-width: 2; stroke-linejoin: round; stroke-linecap: round; }
.chart .stale .line { stroke-dasharray: 5 4; }
.chart .mark { fill: var(--c); stroke: var(--card); stroke-width: 1.5; }
.chart .mark.open { fill: var(--card); stroke: var(--c); stroke-width: 2; }
.chart .whisker { stroke: var(--c); stroke-width: 1.5; opacity: .55; }
.chart .area { fill: var(--c); opacity: .14; }
.chart .name { fill: var(--c); font-weight: 600; }
.chart .strong { fill: var(--ink); font-weight: 600; }
.chart .value { fill: var(--ink); }
.chart .ours .name, .chart .ours .line { stroke-width: 2.8; }
.chart .ours .name { stroke: none; }
.chart .ideal { fill: none; stroke: var(--dim); stroke-width: 1.3; stroke-dasharray: 2 4; }
.chart .event { stroke: var(--bad); stroke-width: 1.4; stroke-dasharray: 4 3; }
.chart .event-text { fill: var(--bad); font-weight: 600; }
.chart .bar { fill: var(--c); }
.chart .stale .bar { opacity: .45; }
.chart .spread { stroke: var(--ink); stroke-width: 1.4; opacity: .75; }
.chart .leader { stroke: var(--line); stroke-width: 1; }
.chart .axis-name { fill: var(--dim); font-size: 11.5px; }
svg { background: var(--card); }
`.replace(/\s+/g, ' ')
