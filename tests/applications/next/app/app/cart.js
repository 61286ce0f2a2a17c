'use client';
import { useEffect, useState } from 'react';

export default function Cart({ countItems }) {
  const [items, setItems] = useState();
  useEffect(() => { countItems().then(setItems); }, [countItems]);
  return items && <p id="loaded">{items} items in release @RELEASE@</p>;
}
