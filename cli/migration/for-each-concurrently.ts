/**
 * Calls `work` for every item, for up to `concurrency` of them at a time.
 *
 * @throws the first error of `work`. That does not stop the other workers: they go on with further items.
 */
export async function forEachConcurrently<Item>(
  items: Iterator<Item> | AsyncIterator<Item>,
  concurrency: number,
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const runWorker = async () => {
    for (let next = await items.next(); next.done !== true; next = await items.next()) await work(next.value)
  }
  await Promise.all(Array.from({ length: concurrency }, runWorker))
}
