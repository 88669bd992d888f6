/** A store returns from an older copy of its directory, and writes on until its epochs and seqs repeat. */
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, onTestFinished, test } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { startDevStore } from '../../server/node/local/dev-store.ts'

async function withStore<Result>(directory: string, use: (client: Client, url: string) => Promise<Result>) {
  const store = await startDevStore({ directory, logger: pino({ level: 'silent' }) })
  const client = await connect(`catenary://127.0.0.1:${store.ports.native}`, { timeoutMs: 60_000 })
  try {
    return await use(client, `http://127.0.0.1:${store.ports.http}`)
  } finally {
    await client.close()
    await store.stop()
  }
}

/** Returns the text of a stream up to the id of its first change, or up to its failure. */
async function firstEvent({ body }: Response): Promise<string> {
  let text = ''
  for await (const part of body ?? []) {
    text += Buffer.from(part).toString()
    if (/"key".*\nid: .*\n/.test(text)) break
  }
  return text
}

/** Writes a key. Returns what a watch would save during and after that change, and the id of its event. */
async function writeAndSave(client: Client, url: string) {
  const watch = client.watch()
  await watch.ready()
  const stream = await fetch(`${url}/changes`)
  await client.put('k', 'seen')
  await watch.next()
  const during = watch.positions
  const next = watch.next()
  const after = watch.positions
  watch.close()
  await next
  return { positions: [during, after], id: /"key".*\nid: (.*)/.exec(await firstEvent(stream))?.[1] ?? '' }
}

test('saved positions outlast a restart, and are refused in another history', async () => {
  const root = mkdtempSync(join(tmpdir(), 'catenary-set-back-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const [original, copy] = [join(root, 'original'), join(root, 'copy')]
  const shared = await withStore(original, writeAndSave)
  cpSync(original, copy, { recursive: true })
  const vanished = await withStore(original, writeAndSave)
  await withStore(copy, async (client, url) => {
    for (let i = 0; i < 20; i++) await client.put('k', 'new')
    const resume = async (id: string) =>
      firstEvent(await fetch(`${url}/changes`, { headers: { 'last-event-id': id } }))
    for (const fromSeq of vanished.positions)
      await expect(client.watch('', { fromSeq }).next()).rejects.toMatchObject({ code: 'POSITION_LOST' })
    expect(await resume(vanished.id)).toContain('POSITION_LOST')
    const resumed = await Promise.all(shared.positions.map((fromSeq) => client.watch('', { fromSeq }).next()))
    expect(resumed.map(({ value }) => String(value))).toEqual(['seen', 'new'])
    expect(await resume(shared.id)).toContain('"value":"new"')
  })
})
