/** The text of `catenary --help`: all commands, grouped by task. */

/** Each row names one or a few related commands, and says what they are for. A row must fit 80 columns. */
const TASKS = [
  {
    task: 'Start a store',
    rows: [
      [['dev'], 'Run a whole store here, in one process'],
      [['node'], 'Run one machine of a cluster of three or more'],
      [['server', 'coordinator', 'manager'], 'Run one process of a large cluster'],
    ],
  },
  {
    task: 'Read and write keys',
    rows: [
      [['get', 'put', 'delete'], 'Read, store, delete; set and del work, too'],
      [['incr', 'cas'], 'Add to a number; compare and set'],
      [['scan', 'watch'], 'List the keys of a prefix; follow their changes'],
      [['history', 'revert'], 'See who has changed a key; undo changes'],
    ],
  },
  {
    task: 'Copy data',
    rows: [
      [['backup', 'restore'], 'Back up everything into one file; restore it'],
      [['export', 'import'], 'Move data as JSON or CSV, or from or to Redis'],
    ],
  },
  {
    task: 'Operate a cluster',
    rows: [
      [['login', 'logout'], 'Save the address and the user for all commands'],
      [['health', 'status', 'top'], 'Show problems; chains; busy clients and hot keys'],
      [['user', 'secret'], 'Manage users; make the secret of a cluster'],
      [['scale', 'settings', 'upgrade'], 'Change replicas or settings; finish an upgrade'],
      [['rebalance', 'compact', 'scrub'], 'Balance servers; free disk space; find damage'],
      [['chain', 'slots', 'znode'], 'See and change members, slots and znodes by hand'],
    ],
  },
  {
    task: 'Learn, compare and test',
    rows: [
      [['demo'], 'Kill servers under load, and count what was lost'],
      [['lab'], 'See the protocol work, in your browser'],
      [['compare'], 'Measure chain and quorum on your own workload'],
      [['sim'], 'Test simulated clusters under faults'],
      [['check'], 'Check that a recorded history is linearizable'],
    ],
  },
] as const

/** The name of a command. It is derived from `TASKS`, so a command that the help lacks does not compile. */
export type CommandName = (typeof TASKS)[number]['rows'][number][0][number]

const NAMES_COLUMN_WIDTH = 29

export function formatHelpOverview(): string {
  const groups = TASKS.map(({ task, rows }) => {
    const lines = rows.map(([names, text]) => `  ${names.join(', ').padEnd(NAMES_COLUMN_WIDTH)} ${text}`)
    return [task, ...lines].join('\n')
  })
  return `Usage: catenary <command> [options]

A key-value store replicated along a chain: linearizable reads at every replica.

${groups.join('\n\n')}

catenary <command> --help shows options and examples. catenary --version prints
the version, and catenary completion a completion script for bash or zsh.`
}
