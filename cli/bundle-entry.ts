/** The entry of the bundle that scripts/bundle-commands.mjs builds. It runs one command of a cluster. */
import { CLUSTER_COMMANDS, loaderOf } from './cluster-commands.ts'
import { runCommandLine } from './command-line.ts'

// There is no `await` here: the chunk of the command may import this one, and would wait for it for ever.
void loaderOf(process.argv[2] ?? '', CLUSTER_COMMANDS)?.().then((command) => runCommandLine([command]))
