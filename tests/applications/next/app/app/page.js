import Cart from './cart';

export const dynamic = 'force-dynamic';

export default function Page() {
  async function countItems() {
    'use server';
    return 3;
  }
  return <main><h1>release @RELEASE@</h1><Cart countItems={countItems} /></main>;
}
