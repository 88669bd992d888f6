/**
 * Calls `work` for every item, for up to `width` of them at a time.
 *
 * @throws the first error. Calls that have already started keep running.
 */
export async function forEachConcurrently<Item>(
  items: Iterator<Item> | AsyncIterator<Item>,
  width: number,
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const goThrough = async () => {
    for (let next = await items.next(); next.done !== true; next = await items.next()) await work(next.value)
  }
  await Promise.all(Array.from({ length: width }, goThrough))
}
