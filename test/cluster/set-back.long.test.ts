/**
 * A store is set back: it restarts from an older copy of its directory, and then uses the same epochs and
 * seqs for other writes. A watch must not resume from a position that only the original had.
 */
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, onTestFinished, test } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { startDevStore } from '../../server/node/local/dev-store.ts'

/** Matches the server-sent event of a change, and captures its id. */
const CHANGE_EVENT = /"key".*\nid: (.*)\n/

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
async function readToFirstChange({ body }: Response): Promise<string> {
  let text = ''
  for await (const part of body ?? []) {
    text += Buffer.from(part).toString()
    if (CHANGE_EVENT.test(text)) break
  }
  return text
}

/**
 * Writes 'seen' to a key. Returns three places from which to resume: a native watch's positions during and
 * after that change, and the id of its event in an HTTP stream.
 */
async function writeAndSave(client: Client, url: string) {
  const watch = client.watch()
  await watch.ready()
  const stream = await fetch(`${url}/changes`)
  await client.put('k', 'seen')
  await watch.next()

  // A change counts as handled only when the next one is requested.
  const whileHandlingChange = watch.positions
  const next = watch.next()
  const afterChange = watch.positions
  watch.close()
  await next

  const eventId = CHANGE_EVENT.exec(await readToFirstChange(stream))?.[1] ?? ''
  return { whileHandlingChange, afterChange, eventId }
}

test('a store that was set back to a copy resumes only watches from before that copy', async () => {
  const root = mkdtempSync(join(tmpdir(), 'catenary-set-back-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const [original, copy] = [join(root, 'original'), join(root, 'copy')]

  const savedBeforeCopy = await withStore(original, writeAndSave)
  cpSync(original, copy, { recursive: true })
  const savedAfterCopy = await withStore(original, writeAndSave)

  await withStore(copy, async (client, url) => {
    // These writes reuse the seqs that the original has used since the copy.
    for (let i = 0; i < 20; i++) await client.put('k', 'new')
    const resumeStream = async (id: string) =>
      readToFirstChange(await fetch(`${url}/changes`, { headers: { 'last-event-id': id } }))

    for (const fromSeq of [savedAfterCopy.whileHandlingChange, savedAfterCopy.afterChange])
      await expect(client.watch('', { fromSeq }).next()).rejects.toMatchObject({ code: 'POSITION_LOST' })
    expect(await resumeStream(savedAfterCopy.eventId)).toContain('POSITION_LOST')

    // A watch repeats the change that was being handled. From after that change, it goes on to the next one.
    const [repeated, following] = await Promise.all([
      client.watch('', { fromSeq: savedBeforeCopy.whileHandlingChange }).next(),
      client.watch('', { fromSeq: savedBeforeCopy.afterChange }).next(),
    ])
    expect(String(repeated.value)).toBe('seen')
    expect(String(following.value)).toBe('new')
    expect(await resumeStream(savedBeforeCopy.eventId)).toContain('"value":"new"')
  })
})
