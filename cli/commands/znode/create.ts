import { EVERYBODY } from '../../../client/coordinator/new-znodes.ts'
import { isInTree } from '../../../runtime/cluster-znodes.ts'
import { toAcl } from '../../acl-text.ts'
import { toDuration } from '../../arguments.ts'
import { command } from '../../command.ts'
import { withEnsemble } from '../../ensemble.ts'
import { flag, text } from '../../option-kinds.ts'
import { interrupted, note, say, sayJson } from '../../output.ts'
import { pathPositional, toPath, znodeOptions } from '../../znodes.ts'

export const createZnodeCommand = command({
  command: 'create <path> [data]',
  describe: 'Create a znode and print its path',
  positionals: {
    ...pathPositional,
    data: { type: 'string', describe: 'Data to store', defaultDescription: 'nothing' },
  },
  options: {
    sequential: flag('Append a number that grows with every child of the parent'),
    parents: flag('Also create missing parents'),
    ephemeral: flag('Delete it with the session of this command, which lasts until Ctrl-C'),
    container: flag('Delete it some time after its last child'),
    ttl: text('Delete it after this time without children and writes'),
    acl: text('Access list, such as world:anyone:r,auth::cdrwa'),
    ...znodeOptions,
  },
  examples: {
    '$0 znode create /app/mode green --parents': 'and /app, if there is none',
    '$0 znode create /app/job- --sequential': 'prints /app/job-0000000000, for example',
    '$0 znode create /app/here --ephemeral': 'there until Ctrl-C',
  },
  handler: async (args) => {
    const path = toPath(args.path)
    const { sequential, ephemeral, container } = args
    const more = {
      ...(args.ttl !== undefined && { ttlMs: toDuration(args.ttl, '--ttl') }),
      // The cluster's secret only protects the cluster's own znodes.
      ...(args.acl !== undefined ? { acl: toAcl(args.acl) } : isInTree(path) ? {} : { acl: EVERYBODY }),
    }
    return withEnsemble({ ...args, endless: ephemeral }, async (client) => {
      if (args.parents) await client.ensurePath(path.slice(0, path.lastIndexOf('/')))
      const created = await client.create(path, args.data ?? null, {
        ...{ sequential, ephemeral, container },
        ...more,
      })
      if (args.json) sayJson({ path: created })
      else say(created)
      if (!ephemeral) return
      note('It is there until Ctrl-C.')
      const expired = new Promise<never>((_, reject) => {
        client.onState((state) => {
          if (state === 'expired') reject(new Error(`the session expired, and ${created} is gone`))
        })
      })
      await Promise.race([interrupted(), expired])
    })
  },
})
