import { connect, StoreError } from 'catenary-client'

/** Reads the writes of one client through the mirror of another. Returns `works`, or what has gone wrong. */
export async function tryMirror(target) {
  const clients = []
  try {
    const timeouts = { connectTimeoutMs: 60_000, timeoutMs: 60_000 }
    const args = typeof target === 'string' ? [target, timeouts] : [{ ...timeouts, ...target }]
    while (clients.length < 2) clients.push(await connect(...args))
    return await writeAndRead(clients.map((client) => client.view('mirrored/')))
  } catch (error) {
    if (!(error instanceof StoreError)) throw error
    return `${error.code}: ${error.message}`
  } finally {
    for (const client of clients) await client.close()
  }
}

async function writeAndRead([writer, reader]) {
  const mirror = await reader.mirror()
  const keys = Array.from({ length: 20 }, (_, index) => `key${index}`)
  for (let round = 0; round < 3 || mirror.stats.hits === 0; round++) {
    // These values fill more than one of the buffers that the client reuses between its writes.
    const values = keys.map(() => crypto.randomUUID().repeat(500))
    await Promise.all(keys.map((key, index) => writer.put(key, values[index])))
    for (const [index, key] of keys.entries())
      if ((await mirror.get(key)) !== values[index]) return `${key} has a wrong value`
    await mirror.get('absent')
  }
  return 'works'
}
