/** `catenary compare --only elastic`: what clients notice while a cluster grows. */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { addChains, addReplicas, type Ground, reshardRedis } from '../../compare/elastic/measure.ts'
import { elasticSection, withElasticSection } from '../../compare/elastic/section.ts'
import { describeMachine } from '../../compare/machine.ts'
import { missingUnless, versionText } from '../../compare/systems/installed.ts'
import { redisVersion } from '../../compare/systems/redis.ts'
import { loadIoredis } from '../../sim/local-cluster/optional-package.ts'
import { interrupted, note, say } from '../output.ts'

/** Prints the tables, and writes them into COMPARISON.md in `out`. The rest of that page stays as it is. */
export async function runElastic(options: {
  readonly quick: boolean
  readonly out: string
  readonly data: string
}): Promise<void> {
  await loadIoredis() // fails before anything is measured
  const size = options.quick ? { keys: 20_000, calmMs: 500 } : { keys: 100_000, calmMs: 2000 }
  for (const folder of [options.out, options.data]) mkdirSync(folder, { recursive: true })
  const root = mkdtempSync(resolve(options.data, 'elastic-'))
  const remove = () => rmSync(root, { recursive: true, force: true, maxRetries: 10 })
  void interrupted().then(() => process.once('exit', remove).exit(130))
  const ground = (what: string): Ground => {
    note(`measuring ${what}`)
    return { ...size, directory: mkdtempSync(join(root, 'run-')) }
  }
  const missing = missingUnless('redis-server', redisVersion(), [7, 0, 0])
  if (missing !== null) note(`Redis Cluster is left out: ${missing}`)
  try {
    const section = elasticSection({
      machine: describeMachine(root),
      keys: size.keys,
      joins: await addReplicas(ground('one to five replicas')),
      native: await addChains(ground('one to four chains, with the native client'), 'native'),
      ioredis: await addChains(ground('one to four chains, with ioredis'), 'ioredis'),
      redis:
        missing === null
          ? {
              durable: await reshardRedis(ground('one to four masters of Redis Cluster, durable'), 'durable'),
              relaxed: await reshardRedis(ground('one to four masters of Redis Cluster, relaxed'), 'relaxed'),
              version: versionText(redisVersion()),
            }
          : null,
    })
    const page = join(options.out, 'COMPARISON.md')
    writeFileSync(page, withElasticSection(existsSync(page) ? readFileSync(page, 'utf8') : '', section))
    say(`${section}${page}`)
  } finally {
    remove()
  }
}
