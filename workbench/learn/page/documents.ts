/** A Markdown file of the repository that the page shows, apart from the chapters. */
export interface PageDocument {
  /** Its address on the page. It is part of URLs, so it must never change. */
  readonly fragment: string
  readonly title: string
  /** Its path from the root of the repository. It must match a pattern in ui/document-view.tsx. */
  readonly file: string
}

/** The documents that are built into the page. Links to them work without a network or other files. */
export const PAGE_DOCUMENTS: readonly PageDocument[] = [
  { fragment: 'contents', title: 'The course', file: 'docs/learning/guide/README.md' },
  {
    fragment: 'zookeeper-in-depth',
    title: 'ZooKeeper in depth',
    file: 'docs/learning/guide/zookeeper-in-depth.md',
  },
  { fragment: 'lecturers', title: 'For lecturers', file: 'docs/learning/guide/lecturer.md' },
  { fragment: 'labs', title: 'The labs', file: 'docs/learning/labs/README.md' },
  { fragment: 'lab-1', title: 'Lab 1: chain replication', file: 'docs/learning/labs/1-chain-replication.md' },
  { fragment: 'lab-2', title: 'Lab 2: CRAQ reads', file: 'docs/learning/labs/2-craq-reads.md' },
  { fragment: 'lab-3', title: 'Lab 3: members die, another joins', file: 'docs/learning/labs/3-failures.md' },
  { fragment: 'lab-4', title: 'Lab 4: Raft’s log backup', file: 'docs/learning/labs/4-log-backup.md' },
  { fragment: 'lab-protocol', title: 'A replica in any language', file: 'docs/learning/labs/protocol.md' },
  { fragment: 'store', title: 'The store', file: 'README.md' },
]
